-- Moves the messages of inboxes back to the front of their lists, in their order. They are not marked as redelivered, since no
-- task has seen them.
--
-- KEYS  pairs: inbox, list
-- Returns how many messages were moved.

--- @include "redis/lua/full-memory.lua"

local moved = 0
for i = 1, #KEYS, 2 do
  allow_when_full(KEYS[i])
  while redis.call('LMOVE', KEYS[i], KEYS[i + 1], 'LEFT', 'RIGHT') do moved = moved + 1 end
end
return moved
