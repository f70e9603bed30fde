-- Stores terminates with the time. Removes expired members, and the oldest members if the set is too large.
--
-- KEYS  1 terminates, 2 the sorted set that schedules keys for deletion (broker/lua/expire-later.lua)
-- ARGV  1 seconds to keep a terminate, 2 maximum set size, 3... members

--- @include "redis/lua/clock.lua"
--- @include "broker/lua/expire-later.lua"

local terminates_key, seconds = KEYS[1], tonumber(ARGV[1])

expire_later(KEYS[2], terminates_key, now_seconds + seconds)
redis.call('ZREMRANGEBYSCORE', terminates_key, '-inf', now_seconds - seconds)
for i = 3, #ARGV do redis.call('ZADD', terminates_key, now, ARGV[i]) end
redis.call('ZREMRANGEBYRANK', terminates_key, 0, -1 - tonumber(ARGV[2]))
