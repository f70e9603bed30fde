-- Parks a chunk of messages until their ETA. The entries stay in `unacked` with the ETA as their score, so a visibility
-- timeout sweep restores them no earlier than the ETA plus that timeout.
--
-- KEYS  1 answers, 2 unacked_index, 3 held, 4... parked sets
-- ARGV  1 and 2 for `once`, 3... for each message: field, ETA in Unix seconds, 1-based position of its parked set
-- Returns the 1-based positions of the messages that the caller no longer owns.

--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/fence.lua"
--- @include "broker/lua/once.lua"

local index_key, held_key = KEYS[2], KEYS[3]

return once(function()
  allow_when_full(held_key)
  local lost = {}
  for i = 3, #ARGV, 3 do
    local field, eta, parked_key = ARGV[i], ARGV[i + 1], KEYS[3 + tonumber(ARGV[i + 2])]
    if owns(index_key, held_key, field) then
      set_owner(index_key, parked_key, field, eta)
    else
      lost[#lost + 1] = i / 3
    end
    redis.call('ZREM', held_key, field)
  end
  return lost
end)
