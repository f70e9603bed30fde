-- Gives positions to the messages that a script takes, and records those of `keepOrder` tasks as unsorted (see
-- fetching/numbering.ts).

--- @include "redis/lua/clock.lua"
--- @include "broker/lua/positions.lua"
--- @include "broker/fetching/lua/hints.lua"

-- The counter only matters if the clock stands still or is set back.
local COUNTER_SECONDS = 86400

-- Returns the state of one script call, or nil if the worker numbers nothing. `json` is a NumberingRequest
-- (fetching/scripts.ts), or ''.
local function begin_numbering(json)
  return json ~= '' and cjson.decode(json) or nil
end

-- Returns 'ordered', 'numbered' or nil. Errs on the safe side: every key named "task" counts, and a message that has
-- none (protocol 1) may belong to any task.
local function treatment_of(numbering, queue, message)
  if string.sub(message, 1, 1) ~= '{' then return nil end
  if queue.isOrdered then return 'ordered' end
  local name, at = string_after(message, '"task":')
  if not at then return numbering.unnamed end
  local treatment
  while at and treatment ~= 'ordered' do
    treatment = name and numbering.tasks[name] or treatment
    name, at = string_after(message, '"task":', at)
  end
  return treatment
end

-- Returns the message with a position. A message that already has one keeps it.
local function numbered(numbering, message)
  if position_of(message) then return message end
  local last = numbering.last or tonumber(redis.call('GET', numbering.counterKey) or '') or 0
  numbering.last = math.max(last + 1, now_seconds * 1000000 + now_micros)
  return with_position(message, numbering.last)
end

-- Records that no worker has read the message's key yet. Replaces the record of an earlier delivery.
local function add_unsorted(numbering, queue, field, message)
  local position = position_text(position_of(message))
  if not numbering.last or position_of(message) ~= numbering.last then
    redis.call('ZREMRANGEBYSCORE', queue.unsortedKey, position, position)
  end
  redis.call('ZADD', queue.unsortedKey, position, unsorted_member(numbering.instance, field))
end

local function end_numbering(numbering)
  if numbering.last then redis.call('SET', numbering.counterKey, position_text(numbering.last), 'EX', COUNTER_SECONDS) end
end
