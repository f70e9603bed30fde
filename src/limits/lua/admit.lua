-- Decides for each received message whether its limits let it start now, or whether it joins a wait list in Redis. A
-- message that starts gets a permit, which records its share of the limits. The calling worker process (`instance`)
-- must own the messages. Safe to repeat after a lost reply.
--
-- KEYS  1 unacked_index, 2 held:<instance>, 3 slots:<instance> (its permits), 4 slot-owners
-- ARGV  1 prefix, 2 instance, 3 the worker's free slots,
--       4 how many more messages the worker may prefetch if their limits have headroom, 5 JSON: backlog keys by queue,
--       6... for each message: field, permit name, queue, '1' to join the front of a wait list, task name,
--       expiry or '', task id, the limit key with `keepOrder` or '', the number of limit keys, the limit keys
-- Returns for each message: its permit name; '' if it starts without a permit; 0 if it waits although its limits allow
-- a start; nil if it waits for a limit, or if the worker no longer owns it.

--- @include "broker/lua/backlog.lua"
--- @include "broker/lua/fence.lua"
--- @include "limits/lua/permits.lua"
--- @include "redis/lua/full-memory.lua"

local index_key, held_key, permits_key, owners_key = KEYS[1], KEYS[2], KEYS[3], KEYS[4]
local free, ahead = tonumber(ARGV[3]), tonumber(ARGV[4])
allow_when_full(held_key)

local messages, fields, permit_names, at = {}, {}, {}, 6
while at <= #ARGV do
  local field, permit_name, queue, first, task, expires, id, ordered, size = unpack(ARGV, at, at + 8)
  local item = { field, unpack(ARGV, at + 9, at + 8 + tonumber(size)) }
  item.task = task
  -- Record the task's expiry only if it is still in the future by Redis' clock. Once it has passed, a waiting message
  -- is handed back to a worker to be discarded. But this worker, whose clock is behind, does not see it as expired and
  -- would send it here again, in a loop.
  if expires ~= '' and tonumber(expires) > clock then item.expires = tonumber(expires) end
  if ordered ~= '' then item.id, item.ordered = id, ordered end
  local n = #messages + 1
  messages[n], fields[n], permit_names[n] = { item = item, queue = queue, is_first = first == '1' }, field, permit_name
  at = at + 9 + tonumber(size)
end

-- Returns two flags: whether all limits of the message allow a start now, and whether all of them have headroom (a high
-- concurrency of which less than half is in use, see counts.lua).
local function check_limits(item)
  local is_open, has_headroom = true, true
  for i = 2, #item do
    local time, key_has_headroom = opens_at(item[i])
    is_open, has_headroom = is_open and time <= soon, has_headroom and key_has_headroom
  end
  return is_open, has_headroom
end

local waiting, released, score = {}, {}, waiting_score()

local function decide(message, permit_name)
  local item, queue = message.item, message.queue
  local has_retained = reclaim_permit(item)
  local is_open, has_headroom = check_limits(item)
  local limit_key = blocking_limit(item, nil, has_retained)
  if not limit_key and free <= 0 and not (has_headroom and ahead > 0) then limit_key = item[2] end
  if not limit_key then
    if free > 0 then free = free - 1 else ahead = ahead - 1 end
    return acquire_permit(queue, item, permit_name)
  end
  make_wait(queue, limit_key, item, message.is_first, has_retained)
  local scored = waiting[queue] or {}
  waiting[queue], scored[#scored + 1], scored[#scored + 2] = scored, score, item[1]
  released[#released + 1] = item[1]
  return is_open and 0
end

local admitted, owned = redis.call('HMGET', permits_key, unpack(permit_names)), owns_each(index_key, held_key, fields)
local replies = {}
for n, message in ipairs(messages) do
  replies[n] = admitted[n] and permit_names[n] or (owned[n] and decide(message, permit_names[n])) or false
end

local backlogs = cjson.decode(ARGV[5])
for queue, scored in pairs(waiting) do
  call_in_batches('ZADD', index_key, scored)
  call_in_batches('ZADD', key_waiting(prefix, queue), scored)
  if backlogs[queue] then sync_backlog(backlogs[queue], key_waiting(prefix, queue), true) end
end
call_in_batches('ZREM', held_key, released)
commit()
write_permits(permits_key)
redis.call('SADD', owners_key, ARGV[2])
return replies
