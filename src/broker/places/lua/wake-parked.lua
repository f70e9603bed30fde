-- Makes parked messages due sooner. It skips those that are not parked, or are due by then anyway.
--
-- KEYS  1 unacked_index, 2 parked:<queue>
-- ARGV  1 the delay in seconds, 2... fields

--- @include "redis/lua/clock.lua"
--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/fence.lua"

local index_key, parked_key = KEYS[1], KEYS[2]
local due_at = now + ARGV[1]

allow_when_full(parked_key)
for i = 2, #ARGV do
  local score = redis.call('ZSCORE', parked_key, ARGV[i])
  if is_current(index_key, ARGV[i], score) and tonumber(score) > due_at then
    set_owner(index_key, parked_key, ARGV[i], string.format('%.6f', due_at))
  end
end
return 1
