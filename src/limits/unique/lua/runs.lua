-- With 'after', keeps a task from going on after a newer call has done the work. A task that releases its key before its
-- end (with `until: 'started'`, or for a replacement that does not inherit it) is recorded here until it ends:
--
--   unique-runs:<key>  task ids, scored by when they released the key. The member SUCCEEDED has the score of the newest
--                      task that has succeeded. Calls get the key in the order of their age, so a lower score is older
--
-- `call.task_ids` is a JSON array of the ids of the tasks that the message may continue. It is nil in the other modes,
-- and for a message that runs in any case.
--- @include "limits/unique/lua/records.lua"

local SUCCEEDED = ''
-- The end of a task is not seen if it is lost, or if its replacement ends with another task or key.
local MAX_RUNS = 1000

local function task_ids_of(call) return call.task_ids and cjson.decode(call.task_ids) or {} end

-- Returns the recorded task that the call continues, as { id, at, is_outdated }, or nil.
local function find_run(call)
  local runs_key = key_unique_runs(prefix, call.key)
  if not call.task_ids or redis.call('EXISTS', runs_key) == 0 then return nil end
  for _, id in ipairs(task_ids_of(call)) do
    local at, succeeded_at = unpack(redis.call('ZMSCORE', runs_key, id, SUCCEEDED))
    if at then return { id = id, at = at, is_outdated = succeeded_at and tonumber(at) < tonumber(succeeded_at) } end
  end
end

-- Keeps the records until a day after the call is due.
local function keep_runs(call)
  local runs_key = key_unique_runs(prefix, call.key)
  local seconds = math.ceil(DAY + math.max((tonumber(call.eta) or 0) - call.now, 0))
  if redis.call('TTL', runs_key) < seconds then redis.call('EXPIRE', runs_key, seconds) end
end

local function add_run(call)
  local runs_key = key_unique_runs(prefix, call.key)
  redis.call('ZADD', runs_key, string.format('%.6f', call.now), call.id)
  redis.call('ZREMRANGEBYRANK', runs_key, 0, -MAX_RUNS - 1)
  keep_runs(call)
end

local function delete_run(call)
  local runs_key = key_unique_runs(prefix, call.key)
  if redis.call('ZREM', runs_key, call.id) == 0 then return end
  if redis.call('ZCARD', runs_key) == 1 then redis.call('ZREM', runs_key, SUCCEEDED) end
end

-- Outdates the tasks that released the key before the time `at`.
local function record_success(call, at)
  local runs_key = key_unique_runs(prefix, call.key)
  if redis.call('EXISTS', runs_key) == 1 then redis.call('ZADD', runs_key, 'GT', at, SUCCEEDED) end
end
