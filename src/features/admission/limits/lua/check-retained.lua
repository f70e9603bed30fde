-- With `keepOrder`, a task retains its permit (its share of a concurrency limit) while it is not running. This script
-- checks that the message of each such task is still in `unacked`, under the field that the permit records.
--
-- KEYS  1 kept, 2 kept-checks, 3 unacked
-- ARGV  1 prefix, 2... task id, `since` and field of each message that the caller has located
-- Returns { task id, `since`, queue, ... } for the permits whose message the caller must search for.

--- @include "features/admission/limits/lua/retained-permits.lua"
--- @include "redis/lua/full-memory.lua"

local retained_key, checks_key, unacked_key = KEYS[1], KEYS[2], KEYS[3]
local ledger = open_ledger(ARGV[1])
allow_when_full(retained_key)

for i = 2, #ARGV, 3 do
  local id, since, field = unpack(ARGV, i, i + 2)
  local permit = read_retained(ledger, id)
  if permit and permit.since == since then
    permit.field, permit.is_waiting = field, nil
    redis.call('HSET', retained_key, id, encode_retained(permit))
  end
end
if #ARGV > 1 then return {} end

-- `permit` records a share of a concurrency limit that is reserved for a task's next attempt. Returns true if that
-- attempt's message is still in `unacked`. Exception: returns false if the message waits for a limit and the record
-- does not say so (`is_waiting`). The message would then wait forever for the share that is reserved for it.
local function is_valid(permit)
  if not permit.field or redis.call('HEXISTS', unacked_key, permit.field) == 0 then return false end
  return permit.is_waiting or not redis.call('ZSCORE', key_waiting(ledger.prefix, permit.queue), permit.field)
end

local unverified = {}
for _, id in ipairs(redis.call('ZRANGEBYSCORE', checks_key, '-inf', now, 'LIMIT', 0, 1000)) do
  local permit = read_retained(ledger, id)
  if not permit then
    redis.call('ZREM', checks_key, id)
  else
    redis.call('ZADD', checks_key, now_seconds + CHECK_SECONDS, id)
    local n = #unverified
    if not is_valid(permit) then
      unverified[n + 1], unverified[n + 2], unverified[n + 3] = id, permit.since, permit.queue
    end
  end
end
return unverified
