-- Called after a waiting call's message has been parked. Makes the message due immediately if the call was woken in the
-- meantime.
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
