-- Sets a chord's size and deletes the leftovers of an earlier run of the same chord.
--
-- KEYS  the 7 keys of the chord (ResultKeys.chord)
-- ARGV  size, TTL in seconds (0: no expiry)
--
-- If the lock key exists but the size does not, an earlier run has finished. Any header results that remain (late
-- arrivals, or kept after a failure) are deleted. If the size exists, the same header is being sent again because the
-- worker that sent it died before its ack, so the results so far are kept.

local j, t, s, d, c, _, ids = unpack(KEYS)
if redis.call('DEL', c) > 0 and redis.call('EXISTS', s) == 0 then redis.call('DEL', j, t, d, ids) end
if ARGV[2] == '0' then redis.call('SET', s, ARGV[1]) else redis.call('SETEX', s, ARGV[2], ARGV[1]) end
return 1
