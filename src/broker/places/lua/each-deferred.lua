--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/fence.lua"
--- @include "broker/lua/backlog.lua"

-- Removes messages from the set that lists them as waiting for an ETA (`parked`) or for a limit (`waiting`). Calls
-- `move(field)` for each one that no worker has taken in the meantime, and returns their 1-based positions.
--
-- KEYS  from `first_key` on: unacked_index, parked:<queue> or waiting:<queue>, waiting:<queue>, backlog:<queue>
-- ARGV  from `first_field` on: the fields
local function each_deferred(first_key, first_field, move)
  local index_key, place_key, waiting_key, backlog_key = unpack(KEYS, first_key, first_key + 3)
  allow_when_full(place_key)
  local moved = {}
  for at = first_field, #ARGV do
    local field = ARGV[at]
    if owns(index_key, place_key, field) then
      move(field)
      moved[#moved + 1] = at - first_field + 1
    end
    redis.call('ZREM', place_key, field)
  end
  sync_backlog(backlog_key, waiting_key, false)
  return moved
end
