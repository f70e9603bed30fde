-- Makes a worker process the owner of messages that wait for an ETA or a limit, even if they are not due.
--
-- KEYS  1 answers, 2 to 5 as in each-deferred.lua, 6 held:<instance>, 7 member:<instance>
-- ARGV  1 and 2 for `once`, 3... fields
-- Returns the 1-based positions of the messages that the worker now owns.

--- @include "broker/places/lua/each-deferred.lua"
--- @include "broker/lua/membership.lua"
--- @include "broker/lua/once.lua"
--- @include "broker/lua/scores.lua"

local index_key, held_key, member_key = KEYS[2], KEYS[6], KEYS[7]

return once(function()
  return refuse_non_member(member_key)
    or each_deferred(2, 3, function(field) set_owner(index_key, held_key, field, next_score()) end)
end)
