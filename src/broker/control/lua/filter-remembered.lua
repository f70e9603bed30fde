-- Returns the given names that are in the set and have not expired.
--
-- KEYS  1 a sorted set written by remember.lua    ARGV  names

--- @include "redis/lua/clock.lua"

local known = {}
for _, name in ipairs(ARGV) do
  local forgotten_at = redis.call('ZSCORE', KEYS[1], name)
  if forgotten_at and tonumber(forgotten_at) > now_seconds then known[#known + 1] = name end
end
return known
