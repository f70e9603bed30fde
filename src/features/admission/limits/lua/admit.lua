-- Decides for each received message whether its limits let it start now, or whether it joins a wait list in Redis. A
-- message that starts gets a permit, which records its share of the limits. The calling worker process (`instance`)
-- must own the messages. Safe to repeat after a lost reply.
--
-- KEYS  1 unacked, 2 unacked_index, 3 held:<instance>, 4 slots:<instance> (its permits), 5 slot-owners
-- ARGV  1 prefix, 2 JSON: the worker (AdmittingWorker in scripts.ts), 3... the messages, as `read_message` takes them
-- Returns for each message its permit name ('' if it starts without a permit), or one of the codes below.

--- @include "broker/lua/backlog.lua"
--- @include "broker/lua/fence.lua"
--- @include "broker/lua/unsorted.lua"
--- @include "features/admission/limits/lua/coverage.lua"
--- @include "features/admission/limits/lua/permits.lua"
--- @include "redis/lua/full-memory.lua"

-- The message waits although its limits allow a start: for a slot or its turn, or for a token or an unsorted message.
local OPEN, DELAYED = 0, 1
-- The message waits for a limit, or the worker no longer owns it.
local CLOSED = false
-- How many items of a wait list are searched for the earlier message of a resumed job.
local MAX_SEARCHED = 10000

local unacked_key, index_key, held_key, permits_key, owners_key = unpack(KEYS)
local ledger, worker = open_ledger(ARGV[1]), cjson.decode(ARGV[2])
allow_when_full(held_key)

-- Returns the message whose arguments begin at ARGV[at], and the index of the next one.
local function read_message(at, number)
  local field, permit_name, queue, first, task, id, position, step, expires, ordered, key_count, id_count =
    unpack(ARGV, at, at + 11)
  local ids_at = at + 12 + tonumber(key_count)
  local next_at = ids_at + tonumber(id_count)
  local item = {
    field = field,
    task = task,
    id = id,
    limit_keys = { unpack(ARGV, at + 12, ids_at - 1) },
    ordered = ordered ~= '' and ordered or nil,
    step = tonumber(step),
  }
  -- Record the task's expiry only if it is still in the future by Redis' clock. Once it has passed, a waiting message
  -- is handed back to a worker to be discarded. But this worker, whose clock is behind, does not see it as expired and
  -- would send it here again, in a loop.
  if expires ~= '' and tonumber(expires) > ledger.now then item.expires = tonumber(expires) end
  item.position = item.ordered and tonumber(position) or (first == '1' and 0 or now_seconds * 1000000 + now_micros + number)
  local continued_ids = { unpack(ARGV, ids_at, next_at - 1) }
  if first == '1' then table.insert(continued_ids, id) end
  return {
    number = number,
    item = item,
    queue = queue,
    permit_name = permit_name,
    is_first = first == '1',
    label = position ~= '' and step_label(step, tonumber(position)),
    continued_ids = continued_ids,
  }, next_at
end

-- Returns the `keepOrder` permits that workers have, by task id and limit key.
local function read_ordered_permits()
  local found = {}
  for _, owner in ipairs(redis.call('SMEMBERS', owners_key)) do
    local key = key_permits(ledger.prefix, owner)
    local stored = redis.call('HGETALL', key)
    for i = 1, #stored, 2 do
      local permit = decode_permit(stored[i + 1])
      if permit.ordered then found[permit.id .. ' ' .. permit.ordered] = { key = key, name = stored[i], permit = permit } end
    end
  end
  return found
end

local ordered_permits

-- A replacement, a resumed job or a redelivered message can arrive before the permit of the earlier run is released.
-- Returns that permit, or nil. Its release will hand it to this message, instead of retaining it for the earlier run.
local function take_over_permit(message)
  for _, id in ipairs(message.continued_ids) do
    ordered_permits = ordered_permits or read_ordered_permits()
    local found = ordered_permits[id .. ' ' .. message.item.ordered]
    if found then
      message.item.position = found.permit.position or 0
      found.permit.ordered, found.permit.heir = nil, { queue = message.queue, item = encode_item(message.item) }
      redis.call('HSET', found.key, found.name, encode_permit(found.permit))
      return found.permit
    end
  end
  return nil
end

-- By wait list: its first items, by task id.
local waiting_items = {}

local function read_waiting_items(list_key)
  local items = {}
  for _, packed in ipairs(redis.call('LRANGE', list_key, 0, MAX_SEARCHED - 1)) do
    local item = decode_item(packed)
    if item.id then items[item.id] = item end
  end
  return items
end

-- A job can be paused and resumed while its message is in the wait list. That message can no longer run, so this
-- deletes it. Returns its item, or nil.
local function take_over_item(message)
  local list_key = key_wait_list(ledger.prefix, message.queue, message.item.ordered)
  local waiting_key = key_waiting(ledger.prefix, message.queue)
  for _, id in ipairs(message.continued_ids) do
    if id ~= message.item.id then
      waiting_items[list_key] = waiting_items[list_key] or read_waiting_items(list_key)
      local item = waiting_items[list_key][id]
      if item and owns(index_key, waiting_key, item.field) then
        delete_entries(unacked_key, index_key, waiting_key, item.field)
        return item
      end
    end
  end
  return nil
end

-- Gives a `keepOrder` message the position of the attempt or task that it continues, also in `unacked`, so that it
-- keeps it if it is redelivered. Returns true if a permit was retained for it.
local function inherit_position(message)
  local item, own_position = message.item, message.item.position
  local retained = reclaim_permit(ledger, item, item.id)
  for _, id in ipairs(message.continued_ids) do retained = reclaim_permit(ledger, item, id) or retained end
  local replaced = take_over_item(message)
  local earlier = retained or take_over_permit(message) or replaced
  if not earlier or earlier.position == own_position then return retained ~= nil end
  item.position = earlier.position or 0
  local entry = item.position > 0 and redis.call('HGET', unacked_key, item.field)
  if entry then redis.call('HSET', unacked_key, item.field, '[' .. with_position(string.sub(entry, 2), item.position)) end
  return retained ~= nil
end

local function holds_for_all(check, item)
  for _, limit_key in ipairs(item.limit_keys) do
    if not check(ledger, limit_key) then return false end
  end
  return true
end

-- Returns the wait list that a message must join and the code for the reply, or nil if it starts.
local function wait_list_for(message)
  local item, queue = message.item, message.queue
  local is_next = item.ordered and inherit_position(message)
  local limit_key = blocking_limit(ledger, queue, item, nil, is_next)
  local code = holds_for_all(is_open, item) and OPEN or CLOSED
  if limit_key and limit_key == item.ordered then
    return limit_key, code and is_behind_unsorted(ledger, queue, item) and DELAYED or code
  end
  local tokens = worker.tokens[item.task]
  if tokens and has_wait_list(ledger, token_list_of(item.task)) then return token_list_of(item.task), DELAYED end
  if limit_key then return limit_key, code end
  if tokens == 0 then return token_list_of(item.task), DELAYED end
  if worker.free > 0 or (worker.ahead > 0 and holds_for_all(has_headroom, item)) then return nil end
  return item.limit_keys[1], OPEN
end

-- Like `wait_list_for`, for a task that exchanges its permit. It has its slot and token, and has had its turn at the
-- limits that the former permit covers, so only the other limits can make it wait.
local function wait_list_for_exchange(message, former_name)
  local item = message.item
  local rest = { limit_keys = uncovered_keys(ledger, permits_key, former_name, item.limit_keys), position = item.position }
  for _, limit_key in ipairs(rest.limit_keys) do
    if limit_key == item.ordered then rest.ordered, rest.step = limit_key, item.step end
  end
  return blocking_limit(ledger, message.queue, rest), CLOSED
end

local function use_slot_and_token(task)
  if worker.free > 0 then worker.free = worker.free - 1 else worker.ahead = worker.ahead - 1 end
  worker.tokens[task] = worker.tokens[task] and worker.tokens[task] - 1
end

-- By queue: the score and field of each message that joins a wait list.
local waiting, score = {}, waiting_score(ledger)

local function decide(message)
  local item, queue = message.item, message.queue
  local former_name = worker.exchanges and worker.exchanges[item.field]
  local limit_key, code = (former_name and wait_list_for_exchange or wait_list_for)(message, former_name)
  if not limit_key then
    if not former_name then use_slot_and_token(item.task) end
    return acquire_permit(ledger, queue, item, message.permit_name)
  end
  make_wait(ledger, queue, limit_key, item, message.is_first)
  waiting[queue] = waiting[queue] or {}
  table.insert(waiting[queue], score)
  table.insert(waiting[queue], item.field)
  return code
end

local messages, fields, permit_names, at = {}, {}, {}, 3
while at <= #ARGV do
  local number = #messages + 1
  messages[number], at = read_message(at, number)
  fields[number], permit_names[number] = messages[number].item.field, messages[number].permit_name
end

local admitted, owned = redis.call('HMGET', permits_key, unpack(permit_names)), owns_each(index_key, held_key, fields)
local replies, undecided, sorted = {}, {}, {}
for number, message in ipairs(messages) do
  replies[number] = admitted[number] and message.permit_name or CLOSED
  if owned[number] and not admitted[number] then
    table.insert(undecided, message)
    if message.label then
      sorted[message.queue] = sorted[message.queue] or { members = {}, labels = {} }
      table.insert(sorted[message.queue].labels, message.label)
      table.insert(sorted[message.queue].members, unsorted_member(worker.instance, message.item.field))
    end
  end
end

-- The whole chunk counts as sorted at once, so its messages must be decided in the order of their positions.
for queue, records in pairs(sorted) do
  call_in_chunks('ZREM', key_unsorted(ledger.prefix, queue), records.members)
  call_in_chunks('ZREM', key_unsorted_steps(ledger.prefix, queue), records.labels)
end
if next(sorted) then
  table.sort(undecided, function(a, b)
    if a.item.position == b.item.position then return a.number < b.number end
    return a.item.position < b.item.position
  end)
end
for _, message in ipairs(undecided) do replies[message.number] = decide(message) end

for queue, scored in pairs(waiting) do
  local waiting_key, released = key_waiting(ledger.prefix, queue), {}
  for i = 2, #scored, 2 do released[i / 2] = scored[i] end
  call_in_chunks('ZADD', index_key, scored)
  call_in_chunks('ZADD', waiting_key, scored)
  call_in_chunks('ZREM', held_key, released)
  if worker.backlogs[queue] then sync_backlog(worker.backlogs[queue], waiting_key, true) end
end
commit(ledger)
write_permits(ledger, permits_key)
redis.call('SADD', owners_key, worker.instance)
return replies
