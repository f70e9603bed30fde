-- Deletes a detached list that the caller has read. If it has grown meanwhile, another purge is still filling it, and
-- will read it too.
--
-- KEYS  1 the detached list, 2 purges    ARGV  1 the member for purges, 2 the length that the caller has read

if redis.call('LLEN', KEYS[1]) > tonumber(ARGV[2]) then return end
-- Use UNLINK, because DEL would block Redis for 60 ms per million messages.
redis.call('UNLINK', KEYS[1])
redis.call('ZREM', KEYS[2], ARGV[1])
