-- Records that a worker has received the messages of jobs. For each job:
--
-- KEYS   1 as in transition.lua. With an ETA: 2 log, 3 checkpoint, 4 item results
-- ARGV   1 to 11 as in transition.lua, 12 '1' if the job must have no record, 13 the message's field ('' for none) and
--        14 value, 15 the layout. With an ETA: 16 that time, minimum TTL in seconds of 17 the job's keys and 18 its progress
-- Reply  'done', or the snapshot
--- @include "features/jobs/store/lua/transition.lua"
--- @include "features/jobs/store/lua/extend-job.lua"

local has_record = existence_among_jobs(record_of)

local function has_message(record)
  return redis.call('HEXISTS', record, 'message') == 1 or redis.call('HEXISTS', record, 'message_z') == 1
end

return change_jobs(function(job)
  local only_if_new, field, message, layout, eta, seconds, progress_seconds = unpack(ARGV, job.arg + 11, job.last_arg)
  local record = job.record
  local is_new = not has_record(record)
  if only_if_new == '1' and not is_new then return snapshot(job) end

  local ttl = is_new and -2 or redis.call('TTL', record)
  if field == '' or not is_new and has_message(record) then redis.call('HSET', record, 'sent', '1', 'layout', layout)
  else redis.call('HSET', record, 'sent', '1', 'layout', layout, field, message) end
  if eta then redis.call('HSET', record, 'eta', eta) end
  if ttl ~= -1 and ttl < tonumber(job.seconds) then redis.call('EXPIRE', record, job.seconds) end
  write_lasting_meta(job, ttl)
  job.is_indexed = true
  if eta then
    local log, checkpoint, results = unpack(KEYS, job.key + 1, job.key + 3)
    extend_job({ job.meta_key, record, job.flag_key, log }, seconds, checkpoint, results, progress_seconds)
  end
  return 'done'
end)
