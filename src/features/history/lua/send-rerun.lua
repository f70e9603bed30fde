-- Pushes the message of a rerun and deletes what it was made from, so that the task is either sent or can still be
-- rerun. Releases the rerun lock. Safe to repeat after a lost reply.
--
-- KEYS   1 rerun lock, 2 receipt, 3 unsent flag, 4 failed, 5 failed index, 6 dead letter stream, 7... the lists
-- ARGV   1 task id, 2 the caller's token, 3 TTL of the receipt in seconds, 4 message,
--        5 the source: 'failure', 'dead-letter' or 'result', 6 the failure time that the caller has read (or ''),
--        7 the dead letter's id (or '')
-- Reply  'sent'; 'dropped' if the source no longer exists; 'overtaken' if the caller has also lost the lock, so that
--        another client may have sent it

--- @include "features/history/lua/failed.lua"

local lock_key, receipt_key, unsent_key, failed_key, index_key, letters_key = unpack(KEYS, 1, 6)
local id, token, receipt_seconds, message, source, failed_at, letter_id = unpack(ARGV)

if redis.call('EXISTS', receipt_key) == 1 then return 'sent' end

local has_lock = redis.call('GET', lock_key) == token
local has_failure = failed_at ~= '' and tonumber(redis.call('ZSCORE', index_key, id)) == tonumber(failed_at)
local has_source = has_failure
if source == 'dead-letter' then has_source = #redis.call('XRANGE', letters_key, letter_id, letter_id) == 1 end
if source == 'result' then has_source = redis.call('GET', unsent_key) == token end
if not has_source then return has_lock and 'dropped' or 'overtaken' end

-- Redis does not roll back a failed script. LLEN raises an error, before anything is written, for a key that is no list.
for i = 7, #KEYS do redis.call('LLEN', KEYS[i]) end
for i = 7, #KEYS do redis.call('LPUSH', KEYS[i], message) end
redis.call('SET', receipt_key, 1, 'EX', receipt_seconds)
redis.call('DEL', unsent_key)
if has_failure then delete_failure(failed_key, index_key, id) end
if source == 'dead-letter' then redis.call('XDEL', letters_key, letter_id) end
if has_lock then redis.call('DEL', lock_key) end
return 'sent'
