-- Scores each instance in `runners` that is no longer registered with the time at which that was first seen. Recovery
-- does not record that time.
--
-- KEYS  1 runners, 2 members    ARGV  1 seconds
-- Returns the instances that have been gone for that long.

--- @include "redis/lua/clock.lua"
--- @include "redis/lua/full-memory.lua"

local runners_key, members_key = KEYS[1], KEYS[2]

for _, instance in ipairs(redis.call('ZRANGEBYSCORE', runners_key, '+inf', '+inf')) do
  if not redis.call('ZSCORE', members_key, instance) then
    allow_when_full(runners_key)
    redis.call('ZADD', runners_key, now, instance)
  end
end
return redis.call('ZRANGEBYSCORE', runners_key, '-inf', now - ARGV[1])
