-- Called after a worker has parked a message (stored it in Redis until a recheck time) to wait for a unique key. If the
-- call was woken before that, for example because the key was released, makes the message due immediately.
--
-- KEYS   as in records.lua
-- ARGV   2... for each call: key, id, tag
-- Reply  for each call, { 'woken' } or { 'done' }
--- @include "redis/lua/full-memory.lua"
--- @include "limits/unique/lua/waiters.lua"

allow_when_full(holders_key)
return each_call({ 'key', 'id', 'tag' }, function(call)
  local waiter, field = load_waiter(call)
  if not waiter or not waiter.woken then return { 'done' } end
  wake(call.key, field, waiter)
  return { 'woken' }
end)
