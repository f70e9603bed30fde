-- Moves the `unacked` entries of messages that wait for a limit to a detached list.
--
-- KEYS  1 to 4 as in each-deferred.lua, 5 unacked, 6 the detached list, 7 purges
-- ARGV  1 the member for purges, 2... fields
-- Returns the length of the detached list.

--- @include "broker/places/lua/each-deferred.lua"
--- @include "broker/places/lua/note-purge.lua"

local index_key, place_key, unacked_key, detached_key, purges_key = KEYS[1], KEYS[2], KEYS[5], KEYS[6], KEYS[7]

each_deferred(1, 2, function(field)
  redis.call('LPUSH', detached_key, redis.call('HGET', unacked_key, field) or '')
  delete_entries(unacked_key, index_key, place_key, field)
end)
return note_purge(purges_key, ARGV[1], detached_key)
