-- Sets a field in a worker's `member` or `answers` hash, but only if the hash still exists. If the worker has been
-- deregistered, nothing would ever delete a recreated hash.
--
-- KEYS  1 the hash, 2 members    ARGV  1 field, 2 value

--- @include "redis/lua/full-memory.lua"

allow_when_full(KEYS[2])
if redis.call('EXISTS', KEYS[1]) == 1 then redis.call('HSET', KEYS[1], ARGV[1], ARGV[2]) end
return 1
