-- Stores the dead letter of a task that failed permanently, and deletes its message from `unacked`.
--
-- KEYS  1 answers, 2 unacked, 3 unacked_index, 4 held, 5 dead letter stream
-- ARGV  1 and 2 for `once`, 3 field, or '' if the message was acknowledged early, 4 maximum stream length,
--       5... fields and values of the dead letter
-- Returns { 0 if the lease was lost, else 1 }.

--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/dead-letter.lua"
--- @include "broker/lua/fence.lua"
--- @include "broker/lua/once.lua"

local unacked_key, index_key, held_key, stream_key = unpack(KEYS, 2)
local field, max_length = ARGV[3], ARGV[4]

return once(function()
  allow_when_full(held_key)
  if field ~= '' and not owns(index_key, held_key, field) then
    redis.call('ZREM', held_key, field)
    return { 0 }
  end
  add_dead_letter(stream_key, max_length, unpack(ARGV, 5))
  if field ~= '' then delete_entries(unacked_key, index_key, held_key, field) end
  return { 1 }
end)
