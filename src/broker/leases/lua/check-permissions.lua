-- Verifies at startup that the Redis user may run every command that other scripts use to move messages. Redis checks
-- ACL permissions per command and does not roll back a failed script. A user who may pop a message but not write it to
-- `unacked` would therefore lose messages.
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
redis.call('LRANGE', key, 0, 0)
redis.call('LSET', key, -1, 1)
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
