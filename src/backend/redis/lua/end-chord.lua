-- Releases a chord's completion lock if the caller still owns it, and deletes the chord's counters.
-- Counterpart: CHORD_CLEANUP_LUA of celery/backends/redis.py, 5.7.0.
--
-- KEYS  the 7 keys of the chord (ResultKeys.chord)
-- ARGV  1 the caller's token
--       2 'sent', 'failed', or 'released' (the chord turned out to be incomplete, so only the lock is deleted)
--       3 TTL in seconds (0: no expiry) of the value 'done', which replaces the lock so that a header task that
--         arrives late can tell that the chord has finished
-- Returns 1, or 0 if the caller does not own the lock.
--
-- As in Celery, the header results of a failed chord are kept. 'done' is kept as long as they are.

local j, t, s, d, c, _, ids = unpack(KEYS)
if redis.call('GET', c) ~= ARGV[1] then return 0 end
if ARGV[2] == 'released' then
  redis.call('DEL', c)
else
  redis.call('DEL', t, s, d, ids)
  if ARGV[2] == 'sent' then redis.call('DEL', j) end
  if ARGV[3] == '0' then redis.call('SET', c, 'done') else redis.call('SETEX', c, ARGV[3], 'done') end
end
return 1
