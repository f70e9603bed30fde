-- Deletes messages that wait in `unacked` for an ETA or a limit.
--
-- KEYS  1 to 4 as in each-deferred.lua, 5 unacked    ARGV  fields
-- Returns the 1-based positions of the deleted messages.

--- @include "broker/places/lua/each-deferred.lua"

local index_key, place_key, unacked_key = KEYS[1], KEYS[2], KEYS[5]

return each_deferred(1, 1, function(field) delete_entries(unacked_key, index_key, place_key, field) end)
