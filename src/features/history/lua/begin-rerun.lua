-- Renews a client's rerun lock before the client resets the task's result, and marks the rerun as unsent if asked to.
--
-- KEYS   1 rerun lock, 2 unsent mark
-- ARGV   1 the caller's token, 2 TTL of the lock, 3 TTL of the mark, or 0 for no mark; both in seconds
-- Reply  1, or 0 if the caller no longer has the lock

local lock_key, unsent_key = KEYS[1], KEYS[2]
local token, lock_seconds, mark_seconds = ARGV[1], ARGV[2], ARGV[3]

if redis.call('GET', lock_key) ~= token then return 0 end
if mark_seconds ~= '0' then redis.call('SET', unsent_key, token, 'EX', mark_seconds) end
redis.call('EXPIRE', lock_key, lock_seconds)
return 1
