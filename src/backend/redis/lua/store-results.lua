-- Stores a chunk of result metas with their TTLs and publishes them. A stored SUCCESS is never overwritten. A revoke
-- overwrites only the states of a task that is waiting (`WAITING_STATES`).
-- Celery does this in two round trips per record (backends/base.py `_store_result`, redis.py `_set`, 5.6.3) and accepts
-- the race between them. Here the check and the write are atomic.
--
-- KEYS  the result key of each record. A key may repeat; records are applied in order.
-- ARGV  three sections, of which the last two are omitted if no record needs them:
--       1 per record: its TTL in seconds (0: no expiry) and its bytes
--       2 per record: '' or the SHA1 of a stored value that the caller has decoded and found safe to overwrite
--       3 per record: '1' if it may only overwrite a waiting state, or else ''
-- Returns per record:
--       2                         stored and published, but no subscriber received it
--       1                         stored and published
--       0                         skipped; the stored value is kept
--       { 'unsure', bytes }       not written; the caller must decode the stored value
--       { 'refused', error }      not written
--       { 'unpublished', error }  stored but not published
-- On a read-only replica or a full server, the whole call fails with that error.
--- @include "backend/redis/lua/store-result.lua"

local count, replies = #KEYS, {}
for i = 1, count do
  local reply = store_result(KEYS[i], ARGV[2 * i - 1], ARGV[2 * i], ARGV[2 * count + i], ARGV[3 * count + i])
  if type(reply) == 'table' and reply[1] == 'refused' then
    -- READONLY means that this server has become a replica after a failover. Return the error for the whole script,
    -- not just for this result: the client reconnects to find the new master when a command fails with READONLY.
    if string.find(reply[2], 'READONLY', 1, true) then return redis.error_reply(reply[2]) end
    -- Redis refuses only a script's first write for lack of memory, so the caller can repeat the whole call.
    if string.find(reply[2], 'OOM ', 1, true) then return redis.error_reply(reply[2]) end
  end
  replies[i] = reply
end
return replies
