-- Requeues the messages in an aside list at the front of their source lists. The first formats keep messages
-- there until they are validated. Each item has the format `<length of key>:<key of list><message>`.
--
-- KEYS  1 aside
-- Returns the number of messages moved.

--- @include "redis/lua/full-memory.lua"

local aside_key, moved = KEYS[1], 0
allow_when_full(aside_key)
while true do
  local entry = redis.call('LINDEX', aside_key, 0)
  if not entry then return moved end
  local colon = string.find(entry, ':', 1, true)
  local key_end = colon + tonumber(string.sub(entry, 1, colon - 1))
  redis.call('RPUSH', string.sub(entry, colon + 1, key_end), string.sub(entry, key_end + 1))
  redis.call('LPOP', aside_key)
  moved = moved + 1
end
