-- Records a job's final status, and deletes the data that is needed only to resume it. The keys get their normal TTL,
-- because they have none from the job's start.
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

if not is_known then return snapshot() end
local checkpoint, results, status = KEYS[6], KEYS[7], ARGV[12]
if ARGV[18] then
  local carrier, started_at, held_at = unpack(redis.call('HMGET', RECORD, 'carrier', 'started_at', 'held_at'))
  if (carrier or started_at or held_at or '') ~= ARGV[18] then return 'done' end
end

write_meta(SECONDS)
if ARGV[5] == '' then
  redis.call('DEL', FLAG, RECORD, checkpoint, results)
  return 'done'
end
redis.call('DEL', FLAG)
-- The job ends even if another program has overwritten its record.
redis.pcall('HSET', RECORD, 'ended', '1', 'ended_as', status, 'ended_at', ARGV[13])
-- A run writes its end mark before its outcome. So if Redis has lost the mark, it has lost the outcome too.
local run = redis.pcall('HMGET', RECORD, 'carrier', 'outcome')
if run[1] == ARGV[16] and (ARGV[17] ~= '1' or not run[2]) then redis.call('HSET', RECORD, 'unstored', '1') end
if status ~= 'completed' then index_waits(INDEX, ARGV[5], redis.pcall('HGET', RECORD, 'waiting'), false) end
redis.pcall('HDEL', RECORD, 'held_at', 'instance', 'worker', 'acks_late', 'succeeding', 'waiting', 'run_at')
redis.call('EXPIRE', RECORD, SECONDS)
index_job(INDEX, 5)

local has_progress = redis.call('EXISTS', checkpoint, results) > 0
-- The resume of a failed job needs the results of its children, and its former ids must lead to it.
if status == 'failed' and has_progress then
  keep_job(INDEX, ARGV[5])
  redis.pcall('HSET', RECORD, 'had_progress', '1')
else redis.call('ZREM', INDEX .. 'kept', ARGV[5]) end
if not has_progress then return 'done' end
redis.call('EXPIRE', checkpoint, ARGV[14])
redis.call('EXPIRE', results, ARGV[14])
-- A failed job keeps its progress, because it can be resumed from there.
if status == 'completed' then
  local prefix = locate_progress(results, ARGV[15])
  keep_steps(RECORD, results, prefix)
  clear_progress(checkpoint, results, prefix)
elseif status ~= 'failed' then redis.call('DEL', checkpoint, results) end
return 'done'
