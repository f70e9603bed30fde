-- The wait lists, in which messages wait for a limit, for fair scheduling (`fairBy`) or for a token of `rateLimit`. A
-- list is "open" while its limit allows a start. In these scripts, `queue` is a queue name that is escaped for use in
-- keys (see broker/base/keys.ts).
--
--   line:<queue>:<limit key>  the wait list: the items (records.lua) that wait for the limit key, in order
--   lines:<queue>             the limit keys that have a wait list, scored by when the next item may start
--                             (+inf: not until a running task finishes)
--   queues:<limit key>        the queues in which the limit key has a wait list
--   waiting:<queue>           the `unacked` fields of all waiting messages; this set owns them (see fence.lua).
--                             An item whose field is missing here is stale, and is dropped when it reaches the front.
--
-- To combine `fairBy` with a limit, the limit's wait list contains only one item per `fairBy` key. The other items of
-- that key wait in an overflow list, named `behind/...`, which is never open. When an item leaves the wait list, the
-- next item of its overflow list is promoted to the end of the wait list.

--- @include "features/admission/limits/lua/order.lua"
--- @include "features/admission/limits/lua/sorted-lists.lua"

-- A waiting message stays in `unacked`. Its score in `unacked_index` is set this far in the future, so that the
-- visibility timeout does not restore it. maintain-wait-lists.lua renews the scores.
local AHEAD_SECONDS = 3600

local function waiting_score(ledger) return string.format('%.6f', ledger.now + AHEAD_SECONDS) end

-- Returns the name of the wait list in which a task's messages wait for a token of its `rateLimit`. Tokens belong to a
-- worker, so this list is always open, and each worker takes from it as many messages as it has tokens.
local function token_list_of(task)
  return 'rateLimit/' .. string.gsub(task, '[%%:]', { ['%'] = '%25', [':'] = '%3A' })
end

local function is_token_list(name) return string.sub(name, 1, 10) == 'rateLimit/' end

-- Returns the name of the wait list for a message that has been handed the permit of a `keepOrder` limit key. It lacks
-- only a worker, so this list is always open.
local function heir_list_of(limit_key) return 'next/' .. limit_key end

-- Returns the limit key of such a list, or nil for any other list.
local function inherited_limit_of(name) return string.match(name, '^next/(.*)$') end

-- Returns the score in `lines:<queue>` for a wait list whose next message may start at time `at`. If that is now, the
-- score sorts after those of all other ready lists, which results in round-robin order.
local function wait_list_score(ledger, at)
  if at == math.huge then return '+inf' end
  ledger.turns = math.min(ledger.turns + 1, 999)
  return string.format('%.6f', at > ledger.soon and at or ledger.now + ledger.turns / 1000000)
end

-- Appends to `scored` the arguments of ZADD that schedule a wait list for the time `at`.
local function add_scheduled(ledger, scored, limit_key, at)
  scored[#scored + 1], scored[#scored + 2] = wait_list_score(ledger, at), limit_key
end

local function has_wait_list(ledger, limit_key)
  local counter = counter_of(ledger, limit_key)
  if counter.has_wait_list == nil then
    counter.has_wait_list = redis.call('EXISTS', key_queues_of(ledger.prefix, limit_key)) == 1
  end
  return counter.has_wait_list
end

-- Adds an item to a wait list. `where` is 'front', 'back' or an order (sorted-lists.lua).
local function push(ledger, queue, limit_key, item, where)
  local counter, list_key = counter_of(ledger, limit_key), key_wait_list(ledger.prefix, queue, limit_key)
  local length = type(where) == 'table' and insert_sorted(ledger, list_key, item, where)
    or redis.call(where == 'front' and 'LPUSH' or 'RPUSH', list_key, encode_item(item))
  if length == 1 then redis.call('SADD', key_queues_of(ledger.prefix, limit_key), queue) end
  -- If the list is already scheduled, NX keeps its score, so that a new message does not cost it its round-robin turn.
  if counter.scheduled_in ~= queue then
    local score = wait_list_score(ledger, opens_at(ledger, limit_key))
    redis.call('ZADD', key_wait_lists(ledger.prefix, queue), 'NX', score, limit_key)
  end
  counter.has_wait_list, counter.scheduled_in = true, queue
end

local function remove_wait_list(ledger, queue, limit_key)
  local counter = ledger.counters[limit_key]
  if counter then counter.has_wait_list, counter.scheduled_in = nil, nil end
  redis.call('ZREM', key_wait_lists(ledger.prefix, queue), limit_key)
  redis.call('SREM', key_queues_of(ledger.prefix, limit_key), queue)
end

-- With `fairBy`, a limit's wait list has only one message per `fairBy` value (such as a tenant). Returns the name of
-- the overflow list in which the other messages with this item's value wait, or nil if fair scheduling does not apply
-- to the item under this limit.
local function overflow_name(item, limit_key)
  local fair_key = item.limit_keys[1]
  if fair_key == limit_key or item.ordered == limit_key or string.sub(fair_key, 1, 6) ~= 'turns/' then return nil end
  return 'behind/' .. #limit_key .. ':' .. limit_key .. fair_key
end

-- Returns the limit key that an overflow list (`behind/...`) belongs to, or nil if the name is that of an ordinary wait
-- list.
local function parent_limit_of(name)
  local size, rest = string.match(name, '^behind/(%d+):(.*)$')
  return size and string.sub(rest, 1, tonumber(size))
end

-- Adds an item to the wait list of a limit key, or to an overflow list if an item with the same `fairBy` key is already
-- waiting. Priorities count neither under `keepOrder`, nor for the turns of `fairBy` keys, which they could buy.
local function enqueue(ledger, queue, limit_key, item, is_first)
  if item.ordered == limit_key then
    return push(ledger, queue, limit_key, item, item.position == 0 and 'front' or BY_POSITION)
  end
  item.is_first = is_first or nil
  if is_first then return push(ledger, queue, limit_key, item, 'front') end
  local overflow = overflow_name(item, limit_key)
  if not overflow then
    return push(ledger, queue, limit_key, item, is_token_list(limit_key) and BY_PRIORITY_AND_POSITION or BY_PRIORITY)
  end
  if redis.call('ZADD', key_wait_lists(ledger.prefix, queue), 'NX', '+inf', overflow) == 1 then
    return push(ledger, queue, limit_key, item, 'back')
  end
  insert_sorted(ledger, key_wait_list(ledger.prefix, queue, overflow), item, BY_PRIORITY)
end

-- Moves the next item of a `fairBy` key's overflow list to the limit's wait list. Drops up to 99 items whose message is
-- no longer waiting, so that they do not use up the key's round-robin turns.
local function promote(ledger, queue, limit_key, overflow)
  for left = 99, 0, -1 do
    local packed = redis.call('LPOP', key_wait_list(ledger.prefix, queue, overflow))
    if not packed then return remove_wait_list(ledger, queue, overflow) end
    local item = decode_item(packed)
    if left == 0 or redis.call('ZSCORE', key_waiting(ledger.prefix, queue), item.field) then
      return push(ledger, queue, limit_key, item, 'back')
    end
  end
end

-- Returns the limit key that an item must wait for, or nil if its limits let it start. A limit blocks the item if it
-- allows no start now, or if other items already wait for it and this item has not had its turn there yet. `from` is the
-- wait list that the item is leaving, if any. `is_next` means that the task had retained its `keepOrder` permit, so no
-- other task of its key comes before it.
local function blocking_limit(ledger, queue, item, from, is_next)
  local ordered = item.ordered
  if ordered and ordered ~= from then
    if not is_open(ledger, ordered) then return ordered end
    local is_new = not from and not is_next
    if is_new and (has_wait_list(ledger, ordered) or is_behind_unsorted(ledger, queue, item)) then return ordered end
  end
  local needs_turn = not from or from == ordered or is_token_list(from) or inherited_limit_of(from)
  for _, limit_key in ipairs(item.limit_keys) do
    if limit_key == from then
      needs_turn = true
    elseif limit_key ~= ordered then
      if not is_open(ledger, limit_key) then return limit_key end
      if needs_turn and not has_headroom(ledger, limit_key) and has_wait_list(ledger, limit_key) then return limit_key end
    end
  end
  return nil
end

-- Lowers the scores (when the next message may start) of those wait lists whose limit now allows an earlier start. Takes
-- 1 to 7,000 limit keys. Returns true if a score changed.
local function reopen(ledger, queue, limit_keys)
  local wait_lists_key, scored = key_wait_lists(ledger.prefix, queue), {}
  for i, stored in ipairs(redis.call('ZMSCORE', wait_lists_key, unpack(limit_keys))) do
    local score, limit_key = tonumber(stored or 0), limit_keys[i]
    if score > ledger.soon and opens_at(ledger, limit_key) + 0.001 < score then
      add_scheduled(ledger, scored, limit_key, opens_at(ledger, limit_key))
    end
  end
  call_in_chunks('ZADD', wait_lists_key, scored)
  return #scored > 0
end

-- Writes the changed counters, and reschedules the wait lists of limits that have gained capacity. Call this at the end
-- of a script. Returns the queues in which a waiting message may now start earlier, and for each queue the limit
-- keys that have gained capacity and have a wait list there.
local function commit(ledger)
  local opened, freed = {}, {}
  for _, limit_key in ipairs(write_counters(ledger)) do
    for _, queue in ipairs(redis.call('SMEMBERS', key_queues_of(ledger.prefix, limit_key))) do
      freed[queue] = freed[queue] or {}
      table.insert(freed[queue], limit_key)
    end
  end
  for queue, limit_keys in pairs(freed) do
    if reopen(ledger, queue, limit_keys) then opened[#opened + 1] = queue end
  end
  return opened, freed
end
