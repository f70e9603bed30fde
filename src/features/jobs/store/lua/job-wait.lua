-- Records that a job's run has ended and the job waits, and makes its keys outlast that wait.
--
-- KEYS   1 record, 2 checkpoint, 3 item results, 4 the task's state, 5 the prefix of the index, 6... the job's other keys
-- ARGV   1 the waiting record as JSON, 2 the instance whose run has ended, or '' to replace any, minimum TTL in seconds of
--        3 the job's keys, 4 its progress and 5 its state, 6 the job's id
--- @include "features/jobs/store/lua/index-waits.lua"
--- @include "features/jobs/store/lua/extend-job.lua"

local record = KEYS[1]
local instance, started_at, ended, waiting =
  unpack(redis.call('HMGET', record, 'instance', 'started_at', 'ended', 'waiting'))
-- Another worker has recovered the message, and runs the job or has ended it.
if not started_at or ended or (instance and ARGV[2] ~= '' and instance ~= ARGV[2]) then return 0 end

redis.call('HSET', record, 'waiting', ARGV[1])
redis.call('HDEL', record, 'instance', 'worker', 'missing_since', 'ignored')
index_waits(KEYS[5], ARGV[6], waiting, ARGV[1])
extend_job({ record, unpack(KEYS, 6) }, ARGV[3], KEYS[2], KEYS[3], ARGV[4])
local rest = redis.call('TTL', KEYS[4])
if rest >= 0 and rest < tonumber(ARGV[5]) then redis.call('EXPIRE', KEYS[4], ARGV[5]) end
return 1
