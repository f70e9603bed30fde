-- Makes one page of the messages that wait for a unique key due immediately, so that workers check them again.
--
-- KEYS   as in records.lua
-- ARGV   2 the key, 3 cursor, 4 a task id to skip the calls that await another task's outcome, or '' to wake all
-- Reply  the next cursor, or '0' after the last page
--- @include "redis/lua/full-memory.lua"
--- @include "features/admission/unique/lua/waiters.lua"

local key, cursor, id = ARGV[2], ARGV[3], ARGV[4]

-- A waiter whose message was purged or run by Python leaves its record, and new waiters keep renewing the hash's TTL.
-- Each check renews a waiter's own `awaited-unique` key for a day, so one without that key is gone.
local function is_abandoned(waiter)
  local is_old = (tonumber(waiter.since) or 0) < now_seconds - DAY
  return is_old and redis.call('EXISTS', key_awaited_unique(prefix, waiter.tag)) == 0
end

allow_when_full(holders_key)
local page = redis.call('HSCAN', key_waiting_unique(prefix, key), cursor, 'COUNT', 200)
for i = 1, #page[2], 2 do
  local waiter = decode(page[2][i + 1])
  if waiter and is_abandoned(waiter) then
    redis.call('HDEL', key_waiting_unique(prefix, key), page[2][i])
  elseif waiter and (id == '' or (waiter.of or id) == id) then
    wake(key, page[2][i], waiter)
  end
end
return page[1]
