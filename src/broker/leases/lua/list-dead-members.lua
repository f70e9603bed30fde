-- Returns the ids of the worker processes whose lease (liveness deadline) has expired.
--
-- KEYS  1 members

--- @include "redis/lua/clock.lua"

return redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', now_seconds)
