-- Renews a client's rerun lock before the client resets the task's result, and flags the rerun as unsent if asked to.
--
-- KEYS   1 rerun lock, 2 unsent flag
-- ARGV   1 the caller's token, 2 TTL of the lock, 3 TTL of the flag, or 0 for no flag; both in seconds
-- Reply  1, or 0 if the caller no longer has the lock

local lock_key, unsent_key = KEYS[1], KEYS[2]
local token, lock_seconds, flag_seconds = ARGV[1], ARGV[2], ARGV[3]

if redis.call('GET', lock_key) ~= token then return 0 end
if flag_seconds ~= '0' then redis.call('SET', unsent_key, token, 'EX', flag_seconds) end
redis.call('EXPIRE', lock_key, lock_seconds)
return 1
