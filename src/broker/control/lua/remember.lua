-- Adds names to a sorted set with an expiry time, and removes expired names.
--
-- KEYS  1 sorted set of names, scored by expiry time, 2 expiry    ARGV  1 seconds to keep the names, 2... names

--- @include "redis/lua/clock.lua"
--- @include "broker/lua/expire-later.lua"

local forgotten_at = now_seconds + tonumber(ARGV[1])
redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', now_seconds)
for i = 2, #ARGV do redis.call('ZADD', KEYS[1], forgotten_at, ARGV[i]) end
expire_later(KEYS[2], KEYS[1], forgotten_at)
return 1
