-- Hands a paused or failed job over to its only successor, for a resume or for the restart of a paused job.
--
-- KEYS   1 to 8 as in action.lua, then the successor's 9 meta, 10 record, 11 checkpoint and 12 item results
-- ARGV   1 to 16 as in action.lua, 17 the successor's id, 18 its `start` (../access/action-scripts.ts), 19... the arguments of
--        `create_job`, unless the successor has a message already
-- Reply  'done' or 'changed'
--- @include "features/jobs/store/lua/action.lua"
--- @include "features/jobs/store/lua/create-job.lua"
--- @include "features/jobs/store/lua/has-progress.lua"
--- @include "features/jobs/store/lua/lifetime.lua"

local NEXT_META, NEXT_RECORD, NEXT_CHECKPOINT, NEXT_RESULTS = unpack(KEYS, 9, 12)
local NEXT_ID, START, CREATES = ARGV[17], ARGV[18], ARGV[19]

-- If the reply to this call was lost, its repeat finds the successor with the caller's own meta, and succeeds.
local existing = CREATES and redis.call('GET', NEXT_META)
if existing then return existing == CREATES and 'done' or 'changed' end
if not is_unchanged() then return 'changed' end

if redis.call('HSETNX', RECORD, 'resumed_as', NEXT_ID) == 1 then
  if START == 'anew' then redis.call('HSET', RECORD, 'restarts', '1') end
  -- `held_at` is set if the old job has stopped and its message is stored here instead of on the broker. Only then
  -- delete the pause flag. Otherwise a Python worker could still receive the old message, and without the flag it would
  -- run the old job alongside the new one.
  if redis.call('HDEL', RECORD, 'held_at') == 1 then redis.call('DEL', FLAG) end
  -- Callers may still use the old id, and its record leads them to the successor. So these keys must not expire before
  -- the successor has ended.
  redis.call('PERSIST', RECORD)
  redis.call('PERSIST', META)
  keep_job(INDEX, ID)
end
redis.call('HSET', RECORD, 'resume_sent', '1')

-- A manager of 1.4.6 may have copied the progress to this id, and died before it created the job. A restart must not find it.
if START == 'anew' then redis.call('DEL', NEXT_CHECKPOINT, NEXT_RESULTS) end
-- A successor that has only steps has an empty checkpoint, and must keep the steps that it has finished since.
if START == 'from progress' and not has_progress(NEXT_CHECKPOINT) and redis.call('EXISTS', NEXT_RESULTS) == 0 then
  for from, to in pairs({ [CHECKPOINT] = NEXT_CHECKPOINT, [RESULTS] = NEXT_RESULTS }) do
    if redis.call('COPY', from, to, 'REPLACE') == 1 then redis.call('PERSIST', to) end
  end
  keep_job(INDEX, NEXT_ID)
end
if CREATES then create_job(NEXT_META, NEXT_RECORD, INDEX, 19) end
write_status()
return 'done'
