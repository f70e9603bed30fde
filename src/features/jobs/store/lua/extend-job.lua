-- Extends the TTL of the given keys of a job, and that of its progress. Keys without a TTL are left unchanged.
--- @include "backend/redis/lua/progress-of-call.lua"
local function extend_job(keys, seconds, checkpoint, results, progress_seconds)
  for _, key in ipairs(keys) do
    local rest = redis.call('TTL', key)
    if rest >= 0 and rest < tonumber(seconds) then redis.call('EXPIRE', key, seconds) end
  end
  extend_progress(checkpoint, results, progress_seconds)
end
