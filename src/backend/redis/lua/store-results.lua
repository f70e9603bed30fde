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
--- @include "backend/redis/lua/result-status.lua"

local count = #KEYS
local replies = {}
local waiting_states = { PENDING = true, RECEIVED = true, RETRY = true, REJECTED = true }

for i = 1, count do
  local key = KEYS[i]
  local head = redis.pcall('GETRANGE', key, 0, HEAD_END)
  local reply
  if type(head) == 'table' then
    reply = { 'refused', head.err }
  elseif head ~= '' then
    local status = status_of(head)
    if status then
      if status == 'SUCCESS' or (ARGV[3 * count + i] == '1' and not waiting_states[status]) then reply = 0 end
    else
      local stored = redis.call('GET', key)
      local digest = ARGV[2 * count + i]
      if not digest or digest == '' or redis.sha1hex(stored) ~= digest then reply = { 'unsure', stored } end
    end
  end
  if not reply then
    local ttl, value = ARGV[2 * i - 1], ARGV[2 * i]
    local set
    if ttl == '0' then set = redis.pcall('SET', key, value) else set = redis.pcall('SETEX', key, ttl, value) end
    if set.err then
      -- READONLY means that this server has become a replica after a failover. Return the error for the whole script,
      -- not just for this result: the client reconnects to find the new master when a command fails with READONLY.
      if string.find(set.err, 'READONLY', 1, true) then return redis.error_reply(set.err) end
      -- Redis refuses only a script's first write for lack of memory, so the caller can repeat the whole call.
      if string.find(set.err, 'OOM ', 1, true) then return redis.error_reply(set.err) end
      reply = { 'refused', set.err }
    else
      local published = redis.pcall('PUBLISH', key, value)
      if type(published) == 'table' then
        reply = { 'unpublished', published.err }
      else
        reply = published == 0 and 2 or 1
      end
    end
  end
  replies[i] = reply
end
return replies
