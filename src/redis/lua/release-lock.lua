-- Releases a lock only if the caller still owns it. The lock may have expired and been acquired by another process.
--
-- KEYS  1 the lock    ARGV  1 the caller's token

if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end
return 0
