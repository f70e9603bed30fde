-- Records the final status of jobs, and deletes the data that is needed only to resume them. The keys get their normal TTL,
-- because they have none from a job's start. A run's end mark and outcome are part of the same write. For each job:
--
-- KEYS   1 as in transition.lua. With an outcome: 2 the task's state
-- ARGV   1 to 11 as in transition.lua, 12 status, 13 time of the end, 14 TTL in seconds of the remaining progress,
--        15 the call whose progress a success deletes, 16 the carrier of the run that has ended, or '', 17 '1' if that
--        run stores its outcome, 18 the carrier that the job must still have ('*' for any, '' for a job that has neither
--        started nor paused). There is no index entry for a job that was deleted.
--        From the run itself: 19 its end mark, 20 '1' if a cancel prevents the end, 21 '1' if the job stays open.
--        With an outcome: 22 to 24 as in store-result.lua
-- Reply  an EndResult (../access/transitions.ts), or the snapshot
--- @include "features/jobs/store/lua/transition.lua"
--- @include "backend/redis/lua/progress-of-call.lua"
--- @include "backend/redis/lua/store-result.lua"
--- @include "features/jobs/store/lua/is-cancelled.lua"
--- @include "features/jobs/store/lua/index-waits.lua"
--- @include "features/jobs/store/lua/keep-steps.lua"
--- @include "features/jobs/store/lua/lifetime.lua"

local has_progress = existence_among_jobs(progress_of)
local kept, released = {}, {}

-- Returns the number of fields that it has gone through.
local function end_progress(record, checkpoint, results, status, seconds, call)
  local fields, is_gone = 0, false
  -- A failed job keeps its progress, because it can be resumed from there.
  if status == 'failed' then redis.pcall('HSET', record, 'had_progress', '1')
  else fields = tonumber(redis.pcall('HLEN', results)) end
  if status == 'cancelled' then is_gone = redis.call('DEL', checkpoint, results)
  -- Without a number of fields, the key is another program's.
  elseif status == 'completed' and fields then
    local prefix = locate_progress(results, call)
    keep_steps(record, results, prefix)
    is_gone = clear_progress(checkpoint, results, prefix)
  end
  if not is_gone then
    redis.call('EXPIRE', checkpoint, seconds)
    redis.call('EXPIRE', results, seconds)
  end
  return fields
end

local function finish(job)
  local meta, flag, record, checkpoint, results = job.meta_key, job.flag_key, job.record, progress_of(job)
  local status, ended_at, progress_seconds, call, own_carrier, stored, if_carrier, mark, unless_cancelled, stays_open,
    state_seconds, state, digest = unpack(ARGV, job.arg + 11, job.last_arg)
  -- The job ends even if another program has overwritten its record.
  local carrier, end_mark, ended_as = unpack(redis.pcall('HMGET', record, 'carrier', 'outcome', 'ended_as'))
  if if_carrier ~= '*' then
    local started_at, held_at = unpack(redis.call('HMGET', record, 'started_at', 'held_at'))
    if (carrier or started_at or held_at or '') ~= if_carrier then return 'done' end
  end
  if unless_cancelled == '1' and is_cancelled_first(meta, end_mark, ended_as, job.flag) then return 'cancelled' end

  local verdict = state and store_result(KEYS[job.key + 1], state_seconds, state, digest)
  local is_unstored = type(verdict) == 'table'
  -- The record belongs to any run that has started since.
  if carrier and carrier ~= own_carrier then mark = nil end
  if is_unstored or stays_open == '1' then
    local succeeding = state and status == 'completed' and { 'succeeding', '1' } or {}
    if mark then set_fields(record, job.seconds, 'outcome', mark, unpack(succeeding)) end
    return is_unstored and 'unstored' or 'open'
  end
  local reply = verdict == 2 and 'unreceived' or 'done'

  write_meta(job, job.seconds)
  if job.id == '' then
    redis.call('DEL', flag, record, checkpoint, results)
    return reply
  end
  if job.flag then redis.call('DEL', flag) end
  if mark then redis.pcall('HSET', record, 'ended', '1', 'ended_as', status, 'ended_at', ended_at, 'outcome', mark)
  else redis.pcall('HSET', record, 'ended', '1', 'ended_as', status, 'ended_at', ended_at) end
  -- An outcome is never stored before its end mark. So if Redis has lost the mark, it has lost the outcome too.
  if carrier == own_carrier and (stored ~= '1' or not (mark or end_mark)) then redis.call('HSET', record, 'unstored', '1') end
  if status ~= 'completed' then index_waits(INDEX, job.id, redis.pcall('HGET', record, 'waiting'), false) end
  redis.pcall('HDEL', record, 'held_at', 'instance', 'worker', 'acks_late', 'succeeding', 'waiting', 'run_at')
  redis.call('EXPIRE', record, job.seconds)
  job.is_indexed = true

  local had_progress = has_progress(checkpoint, results)
  -- The resume of a failed job needs the results of its children, and its former ids must lead to it.
  table.insert(status == 'failed' and had_progress and kept or released, job.id)
  return reply, had_progress and end_progress(record, checkpoint, results, status, progress_seconds, call)
end

local replies = change_jobs(finish)
keep_jobs(INDEX, kept)
if released[1] then redis.call('ZREM', INDEX .. 'kept', unpack(released)) end
return replies
