-- Like detach-list.lua, but for one page of a list, and leaves the messages whose ETA has not come. They move to the
-- other end of the list, so that no crash of the purge can lose them.
--
-- KEYS  1 the list, 2 the detached list    ARGV  1 the maximum size of the page
-- Returns { the number of messages read, the length of the detached list }.

--- @include "redis/lua/full-memory.lua"
--- @include "broker/fetching/lua/future-eta.lua"

local list_key, detached_key = KEYS[1], KEYS[2]
local size, read, bytes = math.min(tonumber(ARGV[1]), redis.call('LLEN', list_key)), 0, 0

allow_when_full(list_key)
while read < size and bytes < 2097152 do
  local message = redis.call('RPOP', list_key)
  redis.call('LPUSH', future_eta(message) and list_key or detached_key, message)
  read, bytes = read + 1, bytes + #message
end
redis.call('EXPIRE', detached_key, 3600)
return { read, redis.call('LLEN', detached_key) }
