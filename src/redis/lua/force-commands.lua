-- Runs commands atomically, even if Redis is at maxmemory.
--
-- KEYS  the first argument of each command    ARGV  for each command: the number of its words, then the words
-- Returns the reply of each command.

--- @include "redis/lua/force-script.lua"

local replies, at = {}, 1
for i = 1, #KEYS do
  local last = at + tonumber(ARGV[at])
  replies[i], at = redis.call(unpack(ARGV, at + 1, last)), last + 1
end
return replies
