-- Gives positions to the messages that a script takes, and records those of `keepOrder` tasks as unsorted (see
-- fetching/numbering.ts).

--- @include "redis/lua/chunks.lua"
--- @include "redis/lua/clock.lua"
--- @include "broker/lua/unsorted.lua"
--- @include "broker/fetching/lua/treatment.lua"

-- The counter only matters if the clock stands still or is set back.
local COUNTER_SECONDS = 86400
-- Lua and Redis store larger numbers inexactly. This is a time in the year 2255.
local MAX_POSITION = 9e15
-- Messages whose ETAs are closer than this many microseconds keep the order of their queue.
local SAME_ETA_MICROS = 1000
-- How far a position can be behind its ETA. It takes a million messages with the same ETA to reach that.
local MAX_SHIFT_SECONDS = 1

-- Returns the state of one script call, or nil if the worker numbers nothing. `json` is a NumberingRequest
-- (fetching/scripts.ts), or ''.
local function begin_numbering(json)
  return json ~= '' and cjson.decode(json) or nil
end

local function last_position(numbering)
  return numbering.last or tonumber(redis.call('GET', numbering.counterKey) or '') or 0
end

-- Returns the position for a message that is due now.
local function next_position(numbering)
  numbering.last = math.max(last_position(numbering) + 1, now_seconds * 1000000 + now_micros)
  return numbering.last
end

-- Returns the position for an ordered message with a future ETA: that time, or just behind the messages that already
-- have it. These are all in `unsorted:<queue>`.
local function position_at(queue, eta)
  local position, width = eta, SAME_ETA_MICROS
  repeat
    local edge = position + width - 1
    local last = redis.call(
      'ZREVRANGEBYSCORE', queue.unsortedKey, position_text(edge), position_text(position), 'WITHSCORES', 'LIMIT', 0, 1
    )[2]
    position, width = last and last + 1 or position, width * 2
  until position <= edge
  return position
end

-- Records that no worker has read the message's key yet. The records are written together at the end, except those that
-- `position_at` must see.
local function add_unsorted(numbering, queue, field, message, position, is_due)
  local priority, labels = priority_hint(message), queue.labels or {}
  if priority then
    queue.labels, labels[#labels + 1], labels[#labels + 2] = labels, '0', step_label(numbering.steps[priority + 1], position)
  end
  local score, member = position_text(position), unsorted_member(numbering.instance, field)
  if not is_due then return redis.call('ZADD', queue.unsortedKey, score, member) end
  local records = queue.records or {}
  queue.records, records[#records + 1], records[#records + 2] = records, score, member
end

-- Returns a message with the position that it needs, and that position or nil. `eta` is its ETA, if that is in the
-- future. Deletes the record of an earlier delivery.
local function numbered(numbering, queue, treatment, message, eta)
  -- Without `keepOrder`, the position only tells which of two unique calls is newer, and an ETA has no part in that.
  eta = treatment == 'ordered' and eta
  local position = position_of(message)
  if position then
    delete_unsorted(numbering.prefix, queue.unsortedKey, position)
    delete_labels(queue.stepsKey, position)
    -- If the message is due well before its position, its ETA was edited so that it starts now.
    local is_reached = position <= (now_seconds + MAX_SHIFT_SECONDS) * 1000000 + now_micros
    if eta or is_reached or position <= last_position(numbering) then return message, position end
  end
  -- After the clock was set back, a future ETA can be earlier than new positions. It would hold them all up until then.
  if eta and (eta > MAX_POSITION or eta <= last_position(numbering)) then return message, nil end
  position = eta and position_at(queue, eta) or next_position(numbering)
  return with_position(message, position), position
end

local function end_numbering(numbering)
  for _, queue in pairs(numbering.queues) do
    call_in_chunks('ZADD', queue.unsortedKey, queue.records or {})
    call_in_chunks('ZADD', queue.stepsKey, queue.labels or {})
  end
  if numbering.last then redis.call('SET', numbering.counterKey, position_text(numbering.last), 'EX', COUNTER_SECONDS) end
end
