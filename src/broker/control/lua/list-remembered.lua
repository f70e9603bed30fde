-- Returns all unexpired names in the given sets.
--
-- KEYS  sorted sets written by remember.lua

--- @include "redis/lua/clock.lua"

local names = {}
for _, key in ipairs(KEYS) do
  for _, name in ipairs(redis.call('ZRANGEBYSCORE', key, '(' .. now_seconds, '+inf')) do names[#names + 1] = name end
end
return names
