-- Sets a chord's size and deletes the leftovers of an earlier run of the same chord.
--
-- KEYS  the 8 keys of the chord (ResultKeys.chord)
-- ARGV  size, TTL in seconds (0: no expiry)
--
-- A chord with a lock key but no size has finished. Its remaining parts arrived late or were kept after a failure, and
-- are deleted. If a size exists, the same header is being resent (its sender died before the ack), so its parts are
-- kept.

local j, t, s, d, c, _, legacy, ids = unpack(KEYS)
if redis.call('DEL', c, legacy) > 0 and redis.call('EXISTS', s) == 0 then redis.call('DEL', j, t, d, ids) end
if ARGV[2] == '0' then redis.call('SET', s, ARGV[1]) else redis.call('SETEX', s, ARGV[2], ARGV[1]) end
return 1
