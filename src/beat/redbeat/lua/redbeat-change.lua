-- Updates one field of a redbeat entry, unless another process has changed the entry since it was read or owns the
-- lock. The script is idempotent: a call that is resent after a lost reply returns the same result as the first call.
-- A new meta also ends the change of a crontab, because the entry then counts from its new last run.
--
-- KEYS  1 the entry, 2 schedule, 3 pending runs, 4 the lock, if the caller must own it
-- ARGV  1 the hash field with the definition, 2 SHA-1 of definition and meta as they were read, 3 'definition' or
--       'meta', 4 its new value, 5 the new score or '', 6 the task id of the run that this change records or '',
--       7 that run, 8 lock token, 9 new lock timeout in milliseconds
-- Returns 1 if the field was updated, 0 if the entry has changed since it was read, -1 if the caller has lost the lock.

local entry_key, schedule_key, pending_key, lock_key = unpack(KEYS)
local definition_field, digest, field, value, score, task_id, run, token, lock_ms = unpack(ARGV)

local standard, own, meta, change =
  unpack(redis.call('HMGET', entry_key, 'definition', definition_field, 'meta', 'celeriac_change'))
local definition = standard or own
if task_id ~= '' then
  -- Two beats without a lock can write the same meta, so only the task id shows whose run was recorded.
  if redis.call('HEXISTS', pending_key, task_id) == 1 then return 1 end
elseif ({ definition = definition, meta = not change and meta })[field] == value then
  return 1
end
if lock_key and redis.call('GET', lock_key) ~= token then return -1 end
if not definition or redis.sha1hex(definition .. (meta or '')) ~= digest then return 0 end
redis.call('HSET', entry_key, field == 'definition' and definition_field or field, value)
if field == 'meta' then redis.call('HDEL', entry_key, 'celeriac_change') end
if task_id ~= '' then redis.call('HSET', pending_key, task_id, run) end
if score ~= '' then redis.call('ZADD', schedule_key, score, entry_key) end
if lock_key then redis.call('PEXPIRE', lock_key, lock_ms) end
return 1
