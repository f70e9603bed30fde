-- Moves a held message, byte for byte, from `unacked` to the dead letter stream.
--
-- KEYS  1 answers, 2 unacked, 3 unacked_index, 4 held, 5 dead letter stream
-- ARGV  1 and 2 for `once`, 3 maximum stream length, 4 instance, 5 field, 6 queue, 7 the suffix that follows the
--       message in an entry written by celeriac (', "", "<queue>"]'), 8 reason
-- Returns { 0 if the lease was lost, else 1 }.

--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/dead-letter.lua"
--- @include "broker/lua/fence.lua"
--- @include "broker/lua/once.lua"
--- @include "broker/lua/needs.lua"

local unacked_key, index_key, held_key, stream_key = unpack(KEYS, 2)
local max_length, instance, field, queue, tail, reason = unpack(ARGV, 3)

return once(function()
  allow_when_full(held_key)
  local entry = owns(index_key, held_key, field) and redis.call('HGET', unacked_key, field)
  if not entry then
    redis.call('ZREM', held_key, field)
    return { 0 }
  end
  -- celeriac stores a message in `unacked` as `[<message>, "", "<queue>"]`. Cut off the opening bracket and the suffix
  -- (`tail`) to get the original message. If the value does not end that way, store all of it with an empty queue name,
  -- which tells the reader (places/dead-letter-entry.ts) to parse it.
  local message = entry
  if queue ~= '' and string.sub(entry, -#tail) == tail then
    message = as_sent(string.sub(entry, 2, -#tail - 1))
  else
    queue = ''
  end
  add_dead_letter(stream_key, max_length, 'queue', queue, 'reason', reason, 'message', message, 'instance', instance)
  delete_entries(unacked_key, index_key, held_key, field)
  return { 1 }
end)
