-- KEYS  1 members
-- Returns the instances whose lease has run out.

--- @include "redis/lua/clock.lua"

return redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', now_seconds)
