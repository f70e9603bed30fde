-- Like detach-list.lua, but for one page of a list, and leaves the messages whose ETA has not come. They move to the
-- other end of the list, so that no crash of the purge can lose them.
--
-- KEYS  1 the list, 2 the detached list, 3 purges    ARGV  1 the member for purges, 2 the maximum size of the page
-- Returns { the number of messages read, the length of the detached list }.

--- @include "redis/lua/full-memory.lua"
--- @include "broker/fetching/lua/future-eta.lua"
--- @include "broker/places/lua/note-purge.lua"

local list_key, detached_key, purges_key = KEYS[1], KEYS[2], KEYS[3]
local size, read, bytes = math.min(tonumber(ARGV[2]), redis.call('LLEN', list_key)), 0, 0

allow_when_full(list_key)
while read < size and bytes < 2097152 do
  local message = redis.call('RPOP', list_key)
  redis.call('LPUSH', future_eta(message) and list_key or detached_key, message)
  read, bytes = read + 1, bytes + #message
end
return { read, note_purge(purges_key, ARGV[1], detached_key) }
