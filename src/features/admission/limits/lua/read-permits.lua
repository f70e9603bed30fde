-- Lists the concurrency permits of one worker process.
--
-- KEYS  1 slots:<instance>, 2 members    ARGV  1 instance
-- Returns { 1 if the instance has a lease, { limit key, task id or nil, ... } }.

--- @include "broker/lua/membership.lua"
--- @include "features/admission/limits/lua/records.lua"
--- @include "redis/lua/clock.lua"

local rows = {}
for _, packed in ipairs(redis.call('HVALS', KEYS[1])) do
  local permit = decode_permit(packed)
  for _, limit_key in ipairs(permit.limit_keys) do rows[#rows + 1], rows[#rows + 2] = limit_key, permit.id or false end
end
return { has_lease(KEYS[2], ARGV[1], now_seconds) and 1 or 0, rows }
