-- The wait lists, in which messages wait for a limit or for fair scheduling (`fairBy`). A list is "open" while its
-- limit allows a start. In these scripts, `queue` is a queue name that is escaped for use in keys (see
-- broker/base/keys.ts).
--
--   line:<queue>:<limit key>  the wait list: the items that wait for the limit key, in order
--   lines:<queue>             the limit keys that have a wait list, scored by when the next item may start
--                             (+inf: not until a running task finishes)
--   queues:<limit key>        the queues in which the limit key has a wait list
--   waiting:<queue>           the `unacked` fields of all waiting messages; this set owns them (see fence.lua).
--                             An item whose field is missing here is stale, and is dropped when it reaches the front.
--
-- An item is a MessagePack list of { field, limit keys... }. The limit keys are in the order: `fairBy` key, queue
-- limit, task limit. An item may also have `task`, `expires` (Unix seconds) and, for `keepOrder`, the task's `id` and
-- the `ordered` limit key. Workers of earlier releases neither write nor read these extra fields.
--
-- To combine `fairBy` with a limit, the limit's wait list contains only one item per `fairBy` key. The other items of
-- that key wait in an overflow list, named `behind/...`, which is never open. When an item leaves the wait list, the
-- next item of its overflow list is promoted to the end of the wait list.

--- @include "limits/lua/counts.lua"

-- A waiting message stays in `unacked`. Its score in `unacked_index` is set this far in the future, so that the
-- visibility timeout does not restore it. maintain-wait-lists.lua renews the scores.
local AHEAD_SECONDS = 3600

local function waiting_score() return string.format('%.6f', clock + AHEAD_SECONDS) end

local score_offset = 0

-- Returns the score in `lines:<queue>` for a wait list whose next message may start at time `at`. If that is now, the
-- score sorts after those of all other ready lists, which results in round-robin order.
local function wait_list_score(at)
  if at == math.huge then return '+inf' end
  score_offset = math.min(score_offset + 1, 999)
  return string.format('%.6f', at > soon and at or clock + score_offset / 1000000)
end

local function has_wait_list(limit_key)
  local count = count_of(limit_key)
  if count.has_line == nil then count.has_line = redis.call('EXISTS', key_queues_of(prefix, limit_key)) == 1 end
  return count.has_line
end

local function push(queue, limit_key, packed, command)
  local count = count_of(limit_key)
  count.has_line = true
  if redis.call(command, key_wait_list(prefix, queue, limit_key), packed) == 1 then
    redis.call('SADD', key_queues_of(prefix, limit_key), queue)
  end
  -- Add the list to the queue's sorted set of wait lists, scored by when its next message may start. If it is already
  -- there, NX keeps its score, so that a new message does not cost the list its round-robin turn.
  if count.listed_in ~= queue then
    redis.call('ZADD', key_wait_lists(prefix, queue), 'NX', wait_list_score((opens_at(limit_key))), limit_key)
  end
  count.listed_in = queue
end

local function remove_wait_list(queue, limit_key)
  if counts[limit_key] then counts[limit_key].listed_in, counts[limit_key].has_line = nil, nil end
  redis.call('ZREM', key_wait_lists(prefix, queue), limit_key)
  redis.call('SREM', key_queues_of(prefix, limit_key), queue)
end

-- With `fairBy`, a limit's wait list has only one message per `fairBy` value (such as a tenant). Returns the name of
-- the overflow list in which the other messages with this item's value wait, or nil if fair scheduling does not apply
-- to the item under this limit.
local function overflow_name(item, limit_key)
  local fair_key = item[2]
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
-- waiting.
local function enqueue(queue, limit_key, item, is_first)
  local packed, overflow = cmsgpack.pack(item), not is_first and overflow_name(item, limit_key)
  if overflow and redis.call('ZADD', key_wait_lists(prefix, queue), 'NX', '+inf', overflow) == 0 then
    redis.call('RPUSH', key_wait_list(prefix, queue, overflow), packed)
  else
    push(queue, limit_key, packed, is_first and 'LPUSH' or 'RPUSH')
  end
end

-- Moves the next item of a `fairBy` key's overflow list to the limit's wait list. Drops up to 99 items whose message is
-- no longer waiting, so that they do not use up the key's round-robin turns.
local function promote(queue, limit_key, overflow)
  for left = 99, 0, -1 do
    local packed = redis.call('LPOP', key_wait_list(prefix, queue, overflow))
    if not packed then return remove_wait_list(queue, overflow) end
    if left == 0 or redis.call('ZSCORE', key_waiting(prefix, queue), cmsgpack.unpack(packed)[1]) then
      return push(queue, limit_key, packed, 'RPUSH')
    end
  end
end

-- Returns the limit key that an item must wait for, or nil if the item can start. A limit blocks the item if it allows
-- no start now, or if other items already wait for it and this item has not had its turn there yet. `from` is the wait
-- list that the item is leaving, if any. `has_retained` means that the task is first in its `keepOrder` order, so it
-- bypasses that limit's wait list.
local function blocking_limit(item, from, has_retained)
  local ordered = item.ordered
  if ordered and ordered ~= from then
    if opens_at(ordered) > soon or (not from and not has_retained and has_wait_list(ordered)) then return ordered end
  end
  local is_ahead = not from or from == ordered
  for i = 2, #item do
    local limit_key = item[i]
    if limit_key == from then
      is_ahead = true
    elseif limit_key ~= ordered then
      local at, has_headroom = opens_at(limit_key)
      if at > soon or (is_ahead and not has_headroom and has_wait_list(limit_key)) then return limit_key end
    end
  end
  return nil
end

-- Lowers a wait list's score (when its next message may start) if its limit now allows an earlier start. Returns true
-- if the score changed.
local function reopen(queue, limit_key)
  local score = tonumber(redis.call('ZSCORE', key_wait_lists(prefix, queue), limit_key) or 0)
  if score <= soon or opens_at(limit_key) + 0.001 >= score then return false end
  redis.call('ZADD', key_wait_lists(prefix, queue), wait_list_score((opens_at(limit_key))), limit_key)
  return true
end

-- Writes the changed counters, and reschedules the wait lists of limits that have gained capacity. Call this at the end
-- of a script. Returns the queues in which a waiting message may now start earlier.
local function commit()
  local opened, is_listed = {}, {}
  for _, limit_key in ipairs(write_counts()) do
    for _, queue in ipairs(redis.call('SMEMBERS', key_queues_of(prefix, limit_key))) do
      if reopen(queue, limit_key) and not is_listed[queue] then opened[#opened + 1], is_listed[queue] = queue, true end
    end
  end
  return opened
end
