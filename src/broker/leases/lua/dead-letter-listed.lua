-- Moves an `unacked` entry that cannot be restored to the dead letter stream, unless its score has changed since the
-- visibility timeout sweep read it.
--
-- KEYS  1 unacked, 2 unacked_index, 3 dead letter stream
-- ARGV  1 maximum stream length, 2 field, 3 the score that the sweep read, 4 reason, 5 the entry
-- Returns whether the entry was moved.

--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/dead-letter.lua"
--- @include "broker/lua/fence.lua"

local unacked_key, index_key, stream_key = unpack(KEYS)
local max_length, field, score, reason, entry = unpack(ARGV)

if not is_current(index_key, field, score) then return false end
allow_when_full(index_key)
add_dead_letter(stream_key, max_length, 'queue', '', 'reason', reason, 'entry', entry)
redis.call('HDEL', unacked_key, field)
redis.call('ZREM', index_key, field)
return true
