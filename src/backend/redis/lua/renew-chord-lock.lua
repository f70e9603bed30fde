-- Renews the lock that lets the caller send a chord's body. An expired lock is reacquired if no other caller took it.
-- Counterpart: CHORD_CLAIM_EXTEND_LUA of celery/backends/redis.py, 5.7.0.
--
-- KEYS  the 7 keys of the chord (ResultKeys.chord)
-- ARGV  the caller's token, the lock's TTL in milliseconds
-- Returns 1, or 0 if another caller owns the lock or the chord has finished.

local _, _, s, _, c = unpack(KEYS)
local owner = redis.call('GET', c)
if owner and owner ~= ARGV[1] then return 0 end
if not owner and redis.call('EXISTS', s) == 0 then return 0 end
redis.call('SET', c, ARGV[1], 'PX', ARGV[2])
return 1
