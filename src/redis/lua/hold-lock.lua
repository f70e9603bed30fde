-- Acquires a free lock, or extends it for its owner, even if Redis is at maxmemory.
--
-- KEYS  1 the lock    ARGV  1 the caller's token  2 the lock's duration in milliseconds
-- Returns 1 if the caller owns the lock, otherwise 0.

--- @include "redis/lua/full-memory.lua"

local owner = redis.call('GET', KEYS[1])
if owner and owner ~= ARGV[1] then return 0 end
allow_when_full(KEYS[1])
redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2])
return 1
