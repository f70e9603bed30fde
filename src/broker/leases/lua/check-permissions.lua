-- Runs each command that other scripts need while a message is between two places. Redis checks a user's rights for every
-- command of a script and undoes nothing, so a user who may pop but not hold would lose messages. This script fails first.
--
-- KEYS  1 a key that does not exist and that no other process uses

--- @include "redis/lua/full-memory.lua"

local key = KEYS[1]
allow_when_full(key)
redis.call('LPUSH', key, 1)
redis.call('RPUSH', key, 2)
redis.call('LMOVE', key, key, 'LEFT', 'RIGHT')
redis.call('LINDEX', key, 0)
redis.call('LPOS', key, 1)
redis.call('LREM', key, 1, 1)
redis.call('RPOP', key, 1)
redis.call('LPOP', key)
redis.call('HSETNX', key, 1, 1)
redis.call('HDEL', key, 1)
redis.call('ZADD', key, 1, 1)
redis.call('ZREM', key, 1)
redis.call('XADD', key, '*', 1, 1)
redis.call('DEL', key)
return 1
