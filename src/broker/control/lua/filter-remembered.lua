-- KEYS  1 a set that remember.lua wrote    ARGV  names
-- Returns those of the names that it still remembers.

--- @include "redis/lua/clock.lua"

local known = {}
for _, name in ipairs(ARGV) do
  local forgotten_at = redis.call('ZSCORE', KEYS[1], name)
  if forgotten_at and tonumber(forgotten_at) > now_seconds then known[#known + 1] = name end
end
return known
