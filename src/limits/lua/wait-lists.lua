-- The lines in which messages wait for a limit or a turn. `q` is a queue's name as BrokerKeys.lineName escapes it.
--
--   line:q:k    the items that wait for k, in order
--   lines:q     the k that have a line, by when its next item may start; +inf: when a place is freed
--   queues:k    the q in which k has a line
--   waiting:q   the fields of all these messages. It is their owner for the fence, so an item whose field is missing
--               there is stale, and is dropped when the line reaches it
--
-- An item is MessagePack of { field, k... }, in the order turn, limit of the queue, limit of the task. It may also have
-- `task`, `expires` (Unix seconds), and for `keepOrder` the task's `id` and the k that is `ordered`. Workers of earlier
-- releases write none of these, and ignore them.
--
-- Turns under a limit: the line of k has one item of each turn. The turn's other items wait in a closed line `behind/...`,
-- and the next of them goes to the end of k's line when the one before it leaves.

--- @include "limits/lua/counts.lua"

-- How far ahead of the clock a waiting message is scored, so that no sweep restores it. maintain-wait-lists.lua renews the score.
local AHEAD_SECONDS = 3600

local function waiting_score() return string.format('%.6f', clock + AHEAD_SECONDS) end

local turns_given = 0

-- The score in `lines:q` of a line that opens at this time. An open line goes behind all other open ones.
local function line_score(at)
  if at == math.huge then return '+inf' end
  turns_given = math.min(turns_given + 1, 999)
  return string.format('%.6f', at > soon and at or clock + turns_given / 1000000)
end

local function has_line(k)
  local count = count_of(k)
  if count.has_line == nil then count.has_line = redis.call('EXISTS', key_queues_of(prefix, k)) == 1 end
  return count.has_line
end

local function push(q, k, packed, command)
  local count = count_of(k)
  count.has_line = true
  if redis.call(command, key_line(prefix, q, k), packed) == 1 then redis.call('SADD', key_queues_of(prefix, k), q) end
  -- An existing line keeps its turn.
  if count.listed_in ~= q then redis.call('ZADD', key_lines(prefix, q), 'NX', line_score((opens(k))), k) end
  count.listed_in = q
end

local function remove_line(q, k)
  if counts[k] then counts[k].listed_in, counts[k].has_line = nil, nil end
  redis.call('ZREM', key_lines(prefix, q), k)
  redis.call('SREM', key_queues_of(prefix, k), q)
end

-- The name of the line behind this item in the line of k; nil if the item takes no turns there.
local function behind_name(item, k)
  local turn = item[2]
  if turn == k or item.ordered == k or string.sub(turn, 1, 6) ~= 'turns/' then return nil end
  return 'behind/' .. #k .. ':' .. k .. turn
end

-- The k that a line `behind/...` waits for; nil for other lines.
local function limit_ahead_of(name)
  local size, rest = string.match(name, '^behind/(%d+):(.*)$')
  return size and string.sub(rest, 1, tonumber(size))
end

-- Puts an item in the line of k.
local function join_line(q, k, item, is_first)
  local packed, behind = cmsgpack.pack(item), not is_first and behind_name(item, k)
  if behind and redis.call('ZADD', key_lines(prefix, q), 'NX', '+inf', behind) == 0 then
    redis.call('RPUSH', key_line(prefix, q, behind), packed)
  else
    push(q, k, packed, is_first and 'LPUSH' or 'RPUSH')
  end
end

-- Moves the next item of a line `behind/...` to the line of k. Skips some stale items, so that they cost no turns.
local function move_up(q, k, behind)
  for left = 99, 0, -1 do
    local packed = redis.call('LPOP', key_line(prefix, q, behind))
    if not packed then return remove_line(q, behind) end
    if left == 0 or redis.call('ZSCORE', key_waiting(prefix, q), cmsgpack.unpack(packed)[1]) then
      return push(q, k, packed, 'RPUSH')
    end
  end
end

-- The k for which an item must wait, or nil. It waits for a closed limit, and overtakes no line that it has yet to pass.
-- `from` is the line that it is leaving, if any. With `has_place` it is ahead of the line of its ordered k.
local function waits_for(item, from, has_place)
  local ordered = item.ordered
  if ordered and ordered ~= from then
    if opens(ordered) > soon or (not from and not has_place and has_line(ordered)) then return ordered end
  end
  local is_ahead = not from or from == ordered
  for i = 2, #item do
    local k = item[i]
    if k == from then
      is_ahead = true
    elseif k ~= ordered then
      local at, is_roomy = opens(k)
      if at > soon or (is_ahead and not is_roomy and has_line(k)) then return k end
    end
  end
  return nil
end

-- Gives a line an earlier score if its limit opens earlier than that. Returns whether it did.
local function reopen(q, k)
  local score = tonumber(redis.call('ZSCORE', key_lines(prefix, q), k) or 0)
  if score <= soon or opens(k) + 0.001 >= score then return false end
  redis.call('ZADD', key_lines(prefix, q), line_score((opens(k))), k)
  return true
end

-- Ends a script that has changed counts. Returns the q in which a line has opened.
local function commit()
  local opened, is_listed = {}, {}
  for _, k in ipairs(write_counts()) do
    for _, q in ipairs(redis.call('SMEMBERS', key_queues_of(prefix, k))) do
      if reopen(q, k) and not is_listed[q] then opened[#opened + 1], is_listed[q] = q, true end
    end
  end
  return opened
end
