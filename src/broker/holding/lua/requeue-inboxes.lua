-- Moves messages from inboxes (a worker's private lists for blocking pops) back to the front of their source lists, in
-- order. They are not marked as redelivered, because no task has seen them.
--
-- KEYS  pairs: inbox, list
-- Returns the number of messages moved.

--- @include "redis/lua/full-memory.lua"

local moved = 0
for i = 1, #KEYS, 2 do
  allow_when_full(KEYS[i])
  while redis.call('LMOVE', KEYS[i], KEYS[i + 1], 'LEFT', 'RIGHT') do moved = moved + 1 end
end
return moved
