-- Lists the concurrency permits of one worker process.
--
-- KEYS  1 slots:<instance>
-- Returns { limit key, task id or nil, ... }.

--- @include "features/admission/limits/lua/records.lua"

local rows = {}
for _, packed in ipairs(redis.call('HVALS', KEYS[1])) do
  local permit = decode_permit(packed)
  for _, limit_key in ipairs(permit.limit_keys) do rows[#rows + 1], rows[#rows + 2] = limit_key, permit.id or false end
end
return rows
