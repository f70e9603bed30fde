-- Remembers the ids of purged tasks with the time of the purge, and forgets the oldest ones.
--
-- KEYS   1 purged tasks
-- ARGV   1 maximum number of ids, 2 TTL in seconds, 3... task ids

--- @include "redis/lua/clock.lua"

local key, max_ids, seconds = KEYS[1], tonumber(ARGV[1]), tonumber(ARGV[2])

for i = 3, #ARGV do redis.call('ZADD', key, now, ARGV[i]) end
redis.call('ZREMRANGEBYSCORE', key, '-inf', now_seconds - seconds)
redis.call('ZREMRANGEBYRANK', key, 0, -max_ids - 1)
redis.call('EXPIRE', key, seconds)
