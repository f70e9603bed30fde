-- The two rules of `keepOrder`: a wait list is sorted by position, and an item does not start while an older message of
-- its queue and priority step is unsorted, because that message may have the same key.
--
--   unsorted:<queue>  the messages that have left the queue and whose key is not known here yet, scored by position.
--                     Those that wait for their ETA have a position in the future, and hold up nothing until then.
--
-- An item's position is that of its message (broker/lua/positions.lua). If the message has none, it is the time of the
-- item's admission, or 0 if the task was delivered before and so comes first. An item of a format before 4 has no
-- position, and counts as older than all numbered ones.

--- @include "broker/lua/unsorted.lua"
--- @include "features/admission/limits/lua/ledger.lua"
--- @include "features/admission/limits/lua/records.lua"

-- Bounds, in seconds, on the time after which a list that waits for an unsorted message is checked again.
local MIN_RECHECK, MAX_RECHECK = 0.002, 1
-- A message that is unsorted for longer than this many seconds may no longer exist.
local STALLED_SECONDS = 0.1
-- This many labels of each priority step are checked for having outlived their record.
local MAX_VERIFIED = 20

local function oldest_unsorted(ledger, queue)
  if not ledger.oldest_unsorted[queue] then
    local position = redis.call('ZRANGE', key_unsorted(ledger.prefix, queue), 0, 0, 'WITHSCORES')[2]
    ledger.oldest_unsorted[queue] = position and tonumber(position) or math.huge
  end
  return ledger.oldest_unsorted[queue]
end

-- Returns the first positions that are labelled with a priority step.
local function first_of_step(ledger, queue, step)
  local name = queue .. ':' .. step
  ledger.unsorted_steps[name] = ledger.unsorted_steps[name]
    or labelled_positions(key_unsorted_steps(ledger.prefix, queue), step, MAX_VERIFIED)
  return ledger.unsorted_steps[name]
end

-- Returns how many unsorted messages before `position` are known to have a priority step.
local function count_of_step(ledger, queue, step, position)
  local first = first_of_step(ledger, queue, step)
  if (first[1] or math.huge) >= position then return 0 end
  if first.are_valid == nil then
    first.are_valid = true
    for _, each in ipairs(first) do first.are_valid = first.are_valid and has_record(key_unsorted(ledger.prefix, queue), each) end
  end
  if not first.are_valid then return 0 end
  return redis.call('ZLEXCOUNT', key_unsorted_steps(ledger.prefix, queue), '(' .. step .. ' ', '(' .. step_label(step, position))
end

-- Returns the position of an unsorted message that holds up the item, or nil. An unknown priority step, the item's or a
-- message's, counts as equal to every other.
local function holding_position(ledger, queue, item)
  local position, oldest = item.position or 0, oldest_unsorted(ledger, queue)
  if position <= oldest then return nil end
  if not item.step then return oldest end
  local own = first_of_step(ledger, queue, item.step)[1]
  if own and own < position then return own end
  local unknown = redis.call('ZCOUNT', key_unsorted(ledger.prefix, queue), '-inf', '(' .. position_text(position))
  for step = 0, MAX_STEP do unknown = unknown - count_of_step(ledger, queue, step, position) end
  return unknown ~= 0 and oldest or nil
end

local function is_behind_unsorted(ledger, queue, item) return holding_position(ledger, queue, item) ~= nil end

local function unsorted_seconds(ledger, queue, item) return ledger.now - holding_position(ledger, queue, item) / 1000000 end

local function is_stalled(ledger, queue, item) return unsorted_seconds(ledger, queue, item) > STALLED_SECONDS end

-- Returns when to check again whether the message that holds up an item has been sorted. That normally takes a round
-- trip, but a whole lease if its worker has died, so the pause grows with the message's age.
local function recheck_at(ledger, queue, item)
  return ledger.now + math.min(math.max(unsorted_seconds(ledger, queue, item) / 2, MIN_RECHECK), MAX_RECHECK)
end
