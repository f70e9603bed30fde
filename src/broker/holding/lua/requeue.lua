-- Moves entries of `unacked` back into their lists. Used for requeues, warm shutdown, crash recovery and returning
-- parked messages to a queue. The caller supplies each message already marked as redelivered, because re-encoding JSON
-- in Lua would lose data.
--
-- KEYS  1 answers, 2 unacked, 3 unacked_index, 4 the owner set (held, parked or waiting), 5 members, then the
--       record of the instance in ARGV[4] if there is one, then the lists
-- ARGV  1 and 2 for `once`, 3 'LPUSH' (back of the queue) or 'RPUSH' (front), 4 an instance that must be dead, or '',
--       5... for each message: field, full key of its list, the message, the entry that it must still have or ''
-- Returns { number requeued, 1 if the instance in ARGV[4] is alive }. A field that the owner has lost is only removed
-- from the owner set.

--- @include "redis/lua/clock.lua"
--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/fence.lua"
--- @include "broker/lua/membership.lua"
--- @include "broker/lua/once.lua"

local unacked_key, index_key, owner_key, members_key = KEYS[2], KEYS[3], KEYS[4], KEYS[5]
local push, dead_instance = ARGV[3], ARGV[4]

return once(function()
  allow_when_full(owner_key)
  if dead_instance ~= '' and has_lease(members_key, dead_instance, now_seconds) then return { 0, 1 } end
  local count = 0
  for i = 5, #ARGV, 4 do
    local field, list_key, message, expected = unpack(ARGV, i, i + 3)
    if not owns(index_key, owner_key, field) or redis.call('HEXISTS', unacked_key, field) == 0 then
      redis.call('ZREM', owner_key, field)
    elseif expected == '' or expected == redis.call('HGET', unacked_key, field) then
      redis.call(push, list_key, message)
      delete_entries(unacked_key, index_key, owner_key, field)
      count = count + 1
    end
  end
  -- From now on, that instance cannot renew its lease (../../leases/lua/lease.lua).
  if dead_instance ~= '' and count > 0 and redis.call('ZSCORE', members_key, dead_instance) then
    redis.call('HSET', KEYS[6], 'recovering', 1)
  end
  return { count, 0 }
end)
