-- Called after a worker has parked a message (stored it in Redis until a recheck time) to wait for a unique key. If the
-- call was woken before that, for example because the key was released, makes the message due immediately.
--
-- KEYS, ARGV  as in records.lua and chunk.lua. A call has the fields `key`, `id` and `tag`.
-- Reply       for each call, { isWoken }
--- @include "redis/lua/full-memory.lua"
--- @include "features/admission/unique/lua/chunk.lua"
--- @include "features/admission/unique/lua/waiters.lua"

allow_when_full(holders_key)
return each_call(function(call)
  local waiter, field = load_waiter(call)
  if not waiter or not waiter.woken then return { isWoken = false } end
  wake(call.key, field, waiter)
  return { isWoken = true }
end)
