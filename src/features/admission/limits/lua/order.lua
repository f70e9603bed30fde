-- The two rules of `keepOrder`: a wait list is sorted by position, and an item does not start while an older message of
-- its queue is unsorted, because that message may have the same key.
--
--   unsorted:<queue>  the messages that have left the queue and whose key is not known here yet, scored by position.
--                     Those that wait for their ETA have a position in the future, and hold up nothing until then.
--
-- An item's position is that of its message (broker/lua/positions.lua). If the message has none, it is the time of the
-- item's admission, or 0 if the task was delivered before and so comes first. An item of an earlier release has no
-- position, and counts as older than all numbered ones.

--- @include "features/admission/limits/lua/ledger.lua"
--- @include "features/admission/limits/lua/records.lua"
--- @include "redis/lua/batches.lua"

-- Bounds, in seconds, on the time after which a list that waits for an unsorted message is checked again.
local MIN_RECHECK, MAX_RECHECK = 0.002, 1
-- A message that is unsorted for longer than this many seconds may no longer exist.
local STALLED_SECONDS = 0.1
-- LINSERT searches from the front. An item that belongs among this many last ones is inserted from the back instead.
local MAX_SHIFTED = 1000

local function oldest_unsorted(ledger, queue)
  if not ledger.oldest_unsorted[queue] then
    local position = redis.call('ZRANGE', key_unsorted(ledger.prefix, queue), 0, 0, 'WITHSCORES')[2]
    ledger.oldest_unsorted[queue] = position and tonumber(position) or math.huge
  end
  return ledger.oldest_unsorted[queue]
end

local function is_behind_unsorted(ledger, queue, item)
  return (item.position or 0) > oldest_unsorted(ledger, queue)
end

local function unsorted_seconds(ledger, queue) return ledger.now - oldest_unsorted(ledger, queue) / 1000000 end

local function is_stalled(ledger, queue) return unsorted_seconds(ledger, queue) > STALLED_SECONDS end

-- Returns when to check again whether the queue's oldest unsorted message has been sorted. That normally takes a round
-- trip, but a whole lease if its worker has died, so the pause grows with the message's age.
local function recheck_at(ledger, queue)
  return ledger.now + math.min(math.max(unsorted_seconds(ledger, queue) / 2, MIN_RECHECK), MAX_RECHECK)
end

-- Inserts an item behind all items whose position is not later. Returns the new length of the list. The ledger remembers
-- the position of the item that was appended last, so that a batch in order need not read the list.
local function insert_by_position(ledger, list_key, item)
  local packed = encode_item(item)
  local function is_later(index)
    local other = redis.call('LINDEX', list_key, index)
    return other and (decode_item(other).position or 0) > (item.position or 0)
  end
  if item.position == 0 then return redis.call('LPUSH', list_key, packed) end
  local last, position = ledger.last_positions[list_key], item.position or 0
  if (last and last <= position) or not is_later(-1) then
    ledger.last_positions[list_key] = position
    return redis.call('RPUSH', list_key, packed)
  end

  local length = redis.call('LLEN', list_key)
  local low, high = 0, length - 1
  while low < high do
    local middle = math.floor((low + high) / 2)
    if is_later(middle) then high = middle else low = middle + 1 end
  end
  if low == 0 then return redis.call('LPUSH', list_key, packed) end
  if length - low > MAX_SHIFTED then
    return redis.call('LINSERT', list_key, 'BEFORE', redis.call('LINDEX', list_key, low), packed)
  end
  local later = redis.call('LRANGE', list_key, low, -1)
  redis.call('LTRIM', list_key, 0, low - 1)
  call_in_batches('RPUSH', list_key, { packed, unpack(later) })
  return length + 1
end
