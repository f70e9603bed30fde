-- Deletes some of a queue's wait lists, provided that no message of the queue waits for a limit. All their items are
-- stale then. An item names its message by its field in `unacked`, so it would count again if that message returned.
--
-- KEYS  1 waiting:<queue>, 2 lines:<queue>    ARGV  1 prefix, 2 escaped queue name
-- Returns whether more wait lists are left to delete.

--- @include "broker/lua/keys.lua"

local waiting_key, wait_lists_key, prefix, queue = KEYS[1], KEYS[2], ARGV[1], ARGV[2]
local MAX_LISTS = 500

if redis.call('EXISTS', waiting_key) == 1 then return false end
local popped = redis.call('ZPOPMIN', wait_lists_key, MAX_LISTS)
for i = 1, #popped, 2 do
  redis.call('UNLINK', key_wait_list(prefix, queue, popped[i]))
  redis.call('SREM', key_queues_of(prefix, popped[i]), queue)
end
return #popped == 2 * MAX_LISTS
