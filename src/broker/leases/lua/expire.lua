-- Deletes a batch of keys whose deletion time in the `expiry` set has passed (lua/expire-later.lua).
--
-- KEYS  1 expiry
-- Returns true if more keys may be due.

--- @include "redis/lua/clock.lua"

local expiry_key, batch = KEYS[1], 500

local due = redis.call('ZRANGEBYSCORE', expiry_key, '-inf', now_seconds, 'LIMIT', 0, batch)
for _, key in ipairs(due) do
  -- This release gives the listed keys no TTL while workers run. If one has a TTL anyway (celeriac 0.1.0 workers set
  -- one on some of them), it may still be needed, so leave its deletion to Redis.
  if redis.call('TTL', key) == -1 then redis.call('UNLINK', key) end
  redis.call('ZREM', expiry_key, key)
end
return #due == batch
