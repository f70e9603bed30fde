-- Renews the lock that lets the caller send a chord's body. An expired lock is reacquired if no other caller took it.
-- Counterpart: CHORD_CLAIM_EXTEND_LUA of celery/backends/redis.py, 5.7.0.
--
-- KEYS  the 8 keys of the chord (ResultKeys.chord)
-- ARGV  the caller's token, the lock's TTL in milliseconds
-- Returns 1, or 0 if another caller owns the lock or the chord has finished.
--- @include "backend/redis/lua/chord-lock.lua"

local _, _, s, _, c, _, legacy = unpack(KEYS)
if other_owner(c, legacy, ARGV[1]) then return 0 end
if redis.call('EXISTS', c) == 0 and redis.call('EXISTS', s) == 0 then return 0 end
take_lock(c, legacy, ARGV[1], ARGV[2])
return 1
