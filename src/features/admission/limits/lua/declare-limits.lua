-- Writes the limit configs from a worker's code, except for those that are unchanged since they were last declared.
--
-- KEYS  1 limits
-- ARGV  for each limit: its name, the declared config, and the config to store (with the declared one in `given`)
-- Returns the names of the existing limits that changed.

--- @include "redis/lua/full-memory.lua"

local limits_key, changed = KEYS[1], {}
allow_when_full(limits_key)
for i = 1, #ARGV, 3 do
  local is_valid, before = pcall(cjson.decode, redis.call('HGET', limits_key, ARGV[i]) or '')
  local is_same = is_valid and type(before) == 'table' and before.given == ARGV[i + 1]
  if not is_same and redis.call('HSET', limits_key, ARGV[i], ARGV[i + 2]) == 0 then changed[#changed + 1] = ARGV[i] end
end
return changed
