-- Atomically renames a queue's list, so that a purge can read the messages before deleting them. A resent call finds the
-- renamed list and leaves newer messages alone.
--
-- KEYS  1 the list, 2 its new name, 3 purges    ARGV  1 the member for purges
-- Returns the length of the renamed list.

--- @include "redis/lua/full-memory.lua"
--- @include "broker/places/lua/note-purge.lua"

local list_key, detached_key, purges_key = KEYS[1], KEYS[2], KEYS[3]

allow_when_full(list_key)
if redis.call('EXISTS', detached_key) == 0 and redis.call('LLEN', list_key) > 0 then
  redis.call('RENAME', list_key, detached_key)
end
return note_purge(purges_key, ARGV[1], detached_key)
