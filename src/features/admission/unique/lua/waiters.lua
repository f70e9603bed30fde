--- @include "redis/lua/clock.lua"
--- @include "broker/lua/fence.lua"
--- @include "features/admission/unique/lua/records.lua"

-- Returns the record that says that this call waits for its unique key (or nil), and the record's hash field. The field
-- is the task id, or the delivery tag if another waiting message has the same id.
local function load_waiter(call)
  local found = redis.call('HMGET', key_waiting_unique(prefix, call.key), call.id, call.tag)
  local by_id, by_tag = decode(found[1]), decode(found[2])
  if by_id and by_id.tag == call.tag then return by_id, call.id end
  return by_tag, (by_id or by_tag) and call.tag or call.id
end

local function save_waiter(key, field, waiter)
  redis.call('HSET', key_waiting_unique(prefix, key), field, cmsgpack.pack(waiter))
end

local function delete_waiter(call, field)
  redis.call('HDEL', key_waiting_unique(prefix, call.key), field)
  redis.call('DEL', key_awaited_unique(prefix, call.tag))
end

-- Makes a message that waits for a unique key due immediately. If its worker has not parked it yet (stored it in Redis
-- with a due time), only sets `woken`; unique-parked.lua then makes it due.
local function wake(key, field, waiter)
  local parked_key = key_parked(prefix, waiter.queue)
  if owns(index_key, parked_key, waiter.tag) then return set_owner(index_key, parked_key, waiter.tag, now) end
  waiter.woken = true
  save_waiter(key, field, waiter)
end
