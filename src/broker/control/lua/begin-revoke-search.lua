-- Adds search strings to the next search for revoked messages, and starts that search unless another worker has the
-- lock.
--
-- KEYS  1 strings of the next search, 2 strings of the current search, 3 the lock
-- ARGV  1 lock TTL in milliseconds, 2... search strings
-- Returns the strings to search for (empty if there is nothing to do), or nil if the lock is taken.

--- @include "redis/lua/chunks.lua"
--- @include "redis/lua/full-memory.lua"

local next_key, current_key, lock_key = KEYS[1], KEYS[2], KEYS[3]
-- TTL of the two sets of search strings, much longer than the lock's. If a worker dies mid-search, its strings are
-- still there when its lock expires, and the next worker searches for them again.
local keep_seconds = 3600

allow_when_full(next_key)
local texts = {}
for i = 2, #ARGV do texts[i - 1] = ARGV[i] end
call_in_chunks('SADD', next_key, texts)
redis.call('EXPIRE', next_key, keep_seconds)
if redis.call('EXISTS', lock_key) == 1 then return false end

if redis.call('SUNIONSTORE', current_key, current_key, next_key) == 0 then return {} end
redis.call('DEL', next_key)
redis.call('EXPIRE', current_key, keep_seconds)
redis.call('SET', lock_key, '', 'PX', ARGV[1])
return redis.call('SMEMBERS', current_key)
