-- Acquires, renews or releases a chord's completion lock, unless another caller owns it.
--
-- KEYS  1 the lock
-- ARGV  1 the caller's token, 2 the lock's TTL in milliseconds (0 releases it)
-- Returns 1, or 0 if another caller owns the lock.

local owner = redis.call('GET', KEYS[1])
if owner and owner ~= ARGV[1] then return 0 end
if ARGV[2] == '0' then redis.call('DEL', KEYS[1]) else redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2]) end
return 1
