-- Returns true if the job's JSON metadata (`job:meta:<id>`) has the status `cancelled`. Canceling writes this status
-- first, and from then on the job cannot be started, paused or resumed. An expiry is no cancel (../lifecycle/expiry.ts).
local function is_cancelled(meta_key)
  local text = redis.pcall('GET', meta_key)
  local is_json, meta = pcall(cjson.decode, type(text) == 'string' and text or '')
  if not is_json or type(meta) ~= 'table' then return false end
  return type(meta.status) == 'string' and string.lower(meta.status) == 'cancelled' and meta.expired ~= true
end
