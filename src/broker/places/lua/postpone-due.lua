-- Makes a queue's due parked messages due later. It removes those from the set that it no longer owns.
--
-- KEYS  1 unacked, 2 unacked_index, 3 parked:<queue>
-- ARGV  1 maximum number of messages, 2 the delay in seconds
-- Returns { field, entry without its body, ... }.

--- @include "redis/lua/clock.lua"
--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/fence.lua"
--- @include "broker/places/lua/message-body.lua"

local unacked_key, index_key, parked_key = unpack(KEYS)
local due, found = redis.call('ZRANGEBYSCORE', parked_key, '-inf', now, 'LIMIT', 0, ARGV[1]), {}
if #due == 0 then return found end
local is_owned = owns_each(index_key, parked_key, due)

allow_when_full(parked_key)
for i = 1, #due do
  if is_over_budget() then break end
  local entry = is_owned[i] and redis.call('HGET', unacked_key, due[i])
  if entry then
    set_owner(index_key, parked_key, due[i], string.format('%.6f', now + ARGV[2]))
    found[#found + 1], found[#found + 2] = due[i], without_body(entry)
  else
    redis.call('ZREM', parked_key, due[i])
  end
end
return found
