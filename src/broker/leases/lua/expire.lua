-- Deletes a chunk of keys whose deletion time in the `expiry` set has passed (lua/expire-later.lua).
--
-- KEYS  1 expiry, 2... the chunk that the previous call returned
-- Returns the next chunk, which is empty if this call has made no progress with its own.

--- @include "redis/lua/clock.lua"

local expiry_key, chunk = KEYS[1], 500

local is_stuck = #KEYS > 1
for i = 2, #KEYS do
  local key = KEYS[i]
  local due_at = redis.call('ZSCORE', expiry_key, key)
  if due_at and tonumber(due_at) <= now_seconds then
    -- The listed keys get no TTL while workers run. If one has a TTL anyway (some have in the first
    -- formats), it may still be needed, so leave its deletion to Redis.
    if redis.call('TTL', key) == -1 then redis.call('UNLINK', key) end
    redis.call('ZREM', expiry_key, key)
    is_stuck = false
  end
end
return is_stuck and {} or redis.call('ZRANGEBYSCORE', expiry_key, '-inf', now_seconds, 'LIMIT', 0, chunk)
