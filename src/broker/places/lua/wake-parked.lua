-- Makes parked messages due sooner. It skips those that are due by then anyway, and those that are not parked.
--
-- KEYS  1 unacked_index, 2 parked:<queue>, 3 optionally the mark to set if the only message is not parked
-- ARGV  1 the delay in seconds, 2... fields

--- @include "redis/lua/clock.lua"
--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/fence.lua"

local index_key, parked_key, mark_key = unpack(KEYS)
local due_at = now + ARGV[1]

allow_when_full(parked_key)
for i = 2, #ARGV do
  local score = redis.call('ZSCORE', parked_key, ARGV[i])
  if not is_current(index_key, ARGV[i], score) then
    if mark_key then redis.call('SET', mark_key, '1', 'EX', 3600) end
  elseif tonumber(score) > due_at then
    set_owner(index_key, parked_key, ARGV[i], string.format('%.6f', due_at))
  end
end
return 1
