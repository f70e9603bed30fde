-- Increases a chord's size by one. Counterpart: add_to_chord of celery/backends/redis.py, 5.7.0, a plain INCR.
--
-- KEYS  the 7 keys of the chord (ResultKeys.chord)
-- ARGV  a token that is unique to the call, the TTL of the counters in seconds (0: no expiry)
--
-- A call that is repeated after a lost reply must count once, or the chord would wait forever for a task that does not
-- exist. The token is stored in the set of task ids, which is only tested for membership and is deleted with the chord.

local added, ids = KEYS[2], KEYS[7]
local token, ttl = ARGV[1], tonumber(ARGV[2])
if redis.call('SISMEMBER', ids, token) == 1 then return 0 end
redis.call('INCR', added)
redis.call('SADD', ids, token)
redis.call('EXPIRE', ids, ttl > 0 and ttl or 86400)
return 1
