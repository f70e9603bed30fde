-- KEYS  1 purges    ARGV  1 seconds
-- Returns the members of the detached lists on which no process has worked for that long.

--- @include "redis/lua/clock.lua"

return redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', now_seconds - tonumber(ARGV[1]))
