-- Returns true if the job's JSON metadata (`job:meta:<id>`) has the status `cancelled`. Canceling writes this status
-- first, and from then on the job cannot be started, paused or resumed. An expiry is no cancel (../lifecycle/expiry.ts).
local function is_cancelled(meta_key)
  local text = redis.pcall('GET', meta_key)
  local is_json, meta = pcall(cjson.decode, type(text) == 'string' and text or '')
  if not is_json or type(meta) ~= 'table' then return false end
  return type(meta.status) == 'string' and string.lower(meta.status) == 'cancelled' and meta.expired ~= true
end

-- Returns true if a cancel has come before a run's end mark. It shows in the pause flag, or in `ended_as` once the job's end has
-- deleted that flag. A terminate sets no flag, and so does not count: a run that is stopped with SIGUSR1 may still store a
-- partial result.
local function is_cancelled_first(meta_key, end_mark, ended_as, has_flag)
  return (ended_as == 'cancelled' or not end_mark and has_flag) and is_cancelled(meta_key)
end
