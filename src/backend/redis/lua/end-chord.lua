-- Releases a chord's completion lock if the caller still owns it, and cleans up. Counterpart: CHORD_CLEANUP_LUA.
--
-- KEYS  the 8 keys of the chord (ResultKeys.chord)
-- ARGV  1 the caller's token
--       2 'sent', 'failed', or 'released' (the chord turned out to be incomplete)
--       3 TTL in seconds of the 'done' marker, which distinguishes late parts from those of a running chord (0: no
--       expiry)
-- Returns 1, or 0 if the caller does not own the lock.
--
-- As in Celery, the parts of a failed chord are kept. The marker is kept with them.

local j, t, s, d, c, _, legacy, ids = unpack(KEYS)
if redis.call('GET', c) ~= ARGV[1] then return 0 end
if ARGV[2] == 'released' then
  redis.call('DEL', c, legacy)
else
  redis.call('DEL', t, s, d, legacy, ids)
  if ARGV[2] == 'sent' then redis.call('DEL', j) end
  if ARGV[3] == '0' then redis.call('SET', c, 'done') else redis.call('SETEX', c, ARGV[3], 'done') end
end
return 1
