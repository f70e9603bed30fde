-- Records the final status of jobs, and deletes the data that is needed only to resume them. The keys get their normal TTL,
-- because they have none from a job's start. For each job:
--
-- KEYS   1 to 5 as in transition.lua, 6 checkpoint, 7 item results
-- ARGV   1 to 11 as in transition.lua, 12 status, 13 time of the end, 14 TTL in seconds of the remaining progress,
--        15 the call whose progress a success deletes, 16 the carrier of the run that has ended, or '', 17 '1' if that
--        run has stored its outcome, 18 optional: the carrier that the job must still have, or '' for a job that has
--        neither started nor paused. There is no index entry for a job that was deleted.
-- Reply  'done', or the snapshot
--- @include "features/jobs/store/lua/transition.lua"
--- @include "backend/redis/lua/progress-of-call.lua"
--- @include "features/jobs/store/lua/index-waits.lua"
--- @include "features/jobs/store/lua/keep-steps.lua"
--- @include "features/jobs/store/lua/lifetime.lua"

local has_progress = existence_of(keys_at(6, 7))
local kept, released = {}, {}

-- Returns the number of fields that it has gone through.
local function end_progress(record, checkpoint, results, status, seconds, call)
  redis.call('EXPIRE', checkpoint, seconds)
  redis.call('EXPIRE', results, seconds)
  -- A failed job keeps its progress, because it can be resumed from there.
  if status == 'failed' then
    redis.pcall('HSET', record, 'had_progress', '1')
    return 0
  end
  local fields = tonumber(redis.pcall('HLEN', results))
  if status == 'completed' then
    local prefix = locate_progress(results, call)
    keep_steps(record, results, prefix)
    clear_progress(checkpoint, results, prefix)
  else redis.call('DEL', checkpoint, results) end
  return fields
end

local function finish(job)
  local flag, record, _, checkpoint, results = unpack(KEYS, job.key + 2, job.key + 6)
  local status, ended_at, progress_seconds, call, own_carrier, stored, if_carrier = unpack(ARGV, job.arg + 11, job.last_arg)
  if if_carrier then
    local carrier, started_at, held_at = unpack(redis.call('HMGET', record, 'carrier', 'started_at', 'held_at'))
    if (carrier or started_at or held_at or '') ~= if_carrier then return 'done' end
  end

  write_meta(job, job.seconds)
  if job.id == '' then
    redis.call('DEL', flag, record, checkpoint, results)
    return 'done'
  end
  if job.flag then redis.call('DEL', flag) end
  -- The job ends even if another program has overwritten its record.
  redis.pcall('HSET', record, 'ended', '1', 'ended_as', status, 'ended_at', ended_at)
  -- A run writes its end mark before its outcome. So if Redis has lost the mark, it has lost the outcome too.
  local run = redis.pcall('HMGET', record, 'carrier', 'outcome')
  if run[1] == own_carrier and (stored ~= '1' or not run[2]) then redis.call('HSET', record, 'unstored', '1') end
  if status ~= 'completed' then index_waits(INDEX, job.id, redis.pcall('HGET', record, 'waiting'), false) end
  redis.pcall('HDEL', record, 'held_at', 'instance', 'worker', 'acks_late', 'succeeding', 'waiting', 'run_at')
  redis.call('EXPIRE', record, job.seconds)
  job.is_indexed = true

  local had_progress = has_progress(checkpoint, results)
  -- The resume of a failed job needs the results of its children, and its former ids must lead to it.
  table.insert(status == 'failed' and had_progress and kept or released, job.id)
  return 'done', had_progress and end_progress(record, checkpoint, results, status, progress_seconds, call)
end

local replies = change_jobs(finish)
keep_jobs(INDEX, kept)
if released[1] then redis.call('ZREM', INDEX .. 'kept', unpack(released)) end
return replies
