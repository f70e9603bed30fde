-- Requeues `unacked` entries that exceeded the visibility timeout, regardless of their owner. Skips an entry if its
-- score has changed since the sweep read it. Counterpart: kombu 5.6, transport/redis.py QoS.restore_visible.
--
-- KEYS  1 unacked, 2 unacked_index, 3... the lists
-- ARGV  for each entry: field, the score that the sweep read, the message, number of lists, full key of each list
-- Returns the number of entries removed from `unacked`.

--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/fence.lua"

local unacked_key, index_key = KEYS[1], KEYS[2]

allow_when_full(index_key)
local restored, i = 0, 1
while i <= #ARGV do
  local field, score, message, lists = ARGV[i], ARGV[i + 1], ARGV[i + 2], tonumber(ARGV[i + 3])
  if is_current(index_key, field, score) then
    for list = 1, lists do redis.call('RPUSH', ARGV[i + 3 + list], message) end
    restored = restored + redis.call('HDEL', unacked_key, field)
    redis.call('ZREM', index_key, field)
  end
  i = i + 4 + lists
end
return restored
