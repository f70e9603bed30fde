-- The common part of the scripts for pause, resume, restart and cancel (../access/actions.ts). The caller reads the job with
-- job-inspect.lua, and decides what to write. If the job has changed since, the script writes nothing and replies 'changed'.
--
-- KEYS   1 meta, 2 legacy meta, 3 pause flag, 4 record, 5 the prefix of the index, 6 the task's state,
--        7 checkpoint, 8 item results
-- ARGV   1 to 11 as in known-job.lua, 12 the job's id, the versions of 13 the job and 14 its state that the caller has read,
--        15 the new state ('' to keep it), 16 its TTL in seconds (0 for none)
--- @include "features/jobs/store/lua/known-job.lua"
--- @include "features/jobs/store/lua/index-job.lua"
--- @include "backend/redis/lua/result-status.lua"

local JOB = read_metas({ job_at(1, 1, #ARGV, unpack(KEYS, 1, 4)) })[1]
local META, _, FLAG, RECORD, INDEX, STATE, CHECKPOINT, RESULTS = unpack(KEYS, 1, 8)
local SECONDS = JOB.seconds
local ID, SEEN_JOB, SEEN_STATE, NEW_STATE, STATE_SECONDS = unpack(ARGV, 12, 16)

-- Changes with the pause flag, and at each start, wait, end, pause and resume. The metas are compared as a whole.
local function job_version()
  local fields = redis.pcall('HMGET', RECORD, 'instance', 'run_at', 'outcome', 'ended', 'held_at', 'resumed_as', 'restarted_as')
  return redis.sha1hex(cjson.encode({ JOB.flag, fields.err or fields }))
end

-- Changes with the task's status, but not with its progress, unless the status cannot be read here.
local function state_version()
  local head = redis.pcall('GETRANGE', STATE, 0, HEAD_END)
  if type(head) == 'table' then return 'foreign' end
  return redis.sha1hex(status_of(head) or redis.call('GET', STATE) or '')
end

local function is_same_job() return JOB.is_known and job_version() == SEEN_JOB end

local function is_same_state() return state_version() == SEEN_STATE end

local function is_unchanged() return is_same_job() and is_same_state() end

-- Like `is_unchanged`, but ignores the state while a run has not marked its end, because it then has no outcome. If results
-- are compressed, each report of progress changes the state's version, so a busy job could otherwise never be stopped.
local function is_current()
  if not is_same_job() then return false end
  local run = redis.pcall('HMGET', RECORD, 'instance', 'outcome')
  return (run[1] and not run[2]) or is_same_state()
end

local function write_status()
  write_lasting_meta(JOB)
  index_job(INDEX, 5)
end

-- Stores and publishes the new state. The key of another program is left alone.
local function write_state()
  if NEW_STATE == '' or SEEN_STATE == 'foreign' then return end
  if STATE_SECONDS == '0' then redis.call('SET', STATE, NEW_STATE)
  else redis.call('SETEX', STATE, STATE_SECONDS, NEW_STATE) end
  -- An ACL may deny the channel. The result writer reports that.
  redis.pcall('PUBLISH', STATE, NEW_STATE)
end
