-- Copies the latest steps and the start version of a completed job from its journal to its record, in the form that
-- ../journal/kept-steps.ts reads. `prefix` is that of the call's fields in the journal.
local MAX_KEPT_STEPS = 100

local function keep_steps(record, journal, prefix)
  local counted, version = unpack(redis.call('HMGET', journal, prefix .. 'celeriac:steps', prefix .. 'celeriac:version'))
  local count = tonumber(counted) or 0
  -- The journal of a resumed job is outdated. Its successor has the steps.
  if (count < 1 and not version) or redis.pcall('HEXISTS', record, 'resumed_as') ~= 0 then return end
  if version then redis.call('HSET', record, 'start_version', version) end
  if count < 1 then return end
  local fields, rows = {}, {}
  for n = math.max(0, count - MAX_KEPT_STEPS), count - 1 do fields[#fields + 1] = prefix .. 'celeriac:step:' .. n end
  for _, text in ipairs(redis.call('HMGET', journal, unpack(fields))) do
    local is_json, step = pcall(cjson.decode, text or 'null')
    if is_json and type(step) == 'table' then
      rows[#rows + 1] =
        { step.name, step.state, step.attempts, step.duration, step.startedAt, step.kind, step.taskId, step.parent }
    end
  end
  if #rows > 0 then redis.call('HSET', record, 'steps', cjson.encode(rows)) end
end
