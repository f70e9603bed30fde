-- Decides for each message in a batch whether it starts now or joins a wait list. The messages must be held by the
-- calling instance. Safe to repeat after a lost reply.
--
-- KEYS  1 unacked_index, 2 held:<instance>, 3 slots:<instance> (its permits), 4 slot-owners
-- ARGV  1 prefix, 2 instance, 3 the worker's free slots,
--       4 how many more messages the worker may prefetch if their limits have headroom, 5 JSON: backlog keys by queue,
--       6... for each message: field, permit name, queue, '1' to join the front of a wait list, task name,
--       expiry or '', task id, the limit key with `keepOrder` or '', the number of limit keys, the limit keys
-- Returns for each message: its permit name; '' if it starts without a permit; 0 if it waits although its limits are
-- open; nil if it waits for a limit, or if the instance no longer holds it.

--- @include "broker/lua/backlog.lua"
--- @include "broker/lua/fence.lua"
--- @include "limits/lua/permits.lua"
--- @include "redis/lua/full-memory.lua"

local index_key, held_key, slots_key, owners_key = KEYS[1], KEYS[2], KEYS[3], KEYS[4]
local free, ahead = tonumber(ARGV[3]), tonumber(ARGV[4])
allow_when_full(held_key)

local messages, fields, slots, at = {}, {}, {}, 6
while at <= #ARGV do
  local field, slot, q, first, task, expires, id, ordered, size = unpack(ARGV, at, at + 8)
  local item = { field, unpack(ARGV, at + 9, at + 8 + tonumber(size)) }
  item.task = task
  -- Omit an expiry that has already passed by Redis' clock. The worker's clock disagrees, so the message would bounce
  -- between the worker and the wait list.
  if expires ~= '' and tonumber(expires) > clock then item.expires = tonumber(expires) end
  if ordered ~= '' then item.id, item.ordered = id, ordered end
  local n = #messages + 1
  messages[n], fields[n], slots[n] = { item = item, q = q, is_first = first == '1' }, field, slot
  at = at + 9 + tonumber(size)
end

-- Returns whether all limits of an item allow a start now, and whether all of them have headroom (see counts.lua).
local function look_at(item)
  local is_open, is_roomy = true, true
  for i = 2, #item do
    local time, has_room = opens(item[i])
    is_open, is_roomy = is_open and time <= soon, is_roomy and has_room
  end
  return is_open, is_roomy
end

local waiting, released, score = {}, {}, waiting_score()

local function decide(message, slot)
  local item, q = message.item, message.q
  local has_place = resume_place(item)
  local is_open, is_roomy = look_at(item)
  local k = waits_for(item, nil, has_place)
  if not k and free <= 0 and not (is_roomy and ahead > 0) then k = item[2] end
  if not k then
    if free > 0 then free = free - 1 else ahead = ahead - 1 end
    return let_start(q, item, slot)
  end
  make_wait(q, k, item, message.is_first, has_place)
  local scored = waiting[q] or {}
  waiting[q], scored[#scored + 1], scored[#scored + 2] = scored, score, item[1]
  released[#released + 1] = item[1]
  return is_open and 0
end

local admitted, owned = redis.call('HMGET', slots_key, unpack(slots)), owns_each(index_key, held_key, fields)
local replies = {}
for n, message in ipairs(messages) do
  replies[n] = admitted[n] and slots[n] or (owned[n] and decide(message, slots[n])) or false
end

local backlogs = cjson.decode(ARGV[5])
for q, scored in pairs(waiting) do
  call_in_batches('ZADD', index_key, scored)
  call_in_batches('ZADD', key_waiting(prefix, q), scored)
  if backlogs[q] then show_backlog(backlogs[q], key_waiting(prefix, q), true) end
end
call_in_batches('ZREM', held_key, released)
commit()
write_slots(slots_key)
redis.call('SADD', owners_key, ARGV[2])
return replies
