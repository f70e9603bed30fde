-- Starts the next search for revoked messages, unless another worker has the lock.
--
-- KEYS  1 strings of the next search, 2 strings of the current search, 3 the lock
-- ARGV  1 lock TTL in milliseconds, 2 TTL of the strings in seconds
-- Returns the strings to search for (empty if there is nothing to do), or nil if the lock is taken.

--- @include "redis/lua/full-memory.lua"

local next_key, current_key, lock_key = KEYS[1], KEYS[2], KEYS[3]

if redis.call('EXISTS', lock_key) == 1 then return false end
allow_when_full(next_key)
if redis.call('SUNIONSTORE', current_key, current_key, next_key) == 0 then return {} end
redis.call('DEL', next_key)
redis.call('EXPIRE', current_key, ARGV[2])
redis.call('SET', lock_key, '', 'PX', ARGV[1])
return redis.call('SMEMBERS', current_key)
