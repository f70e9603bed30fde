-- Keeps wait lists sorted. An order has `is_after(a, b)`, which is true if item `a` belongs behind item `b`, and may have
-- `max_ahead`: an item with more items than that ahead of it is appended, to bound the time that Redis is blocked.

--- @include "features/admission/limits/lua/records.lua"
--- @include "redis/lua/chunks.lua"

-- LINSERT searches from the front, which takes about 0.5 ms for MAX_AHEAD items. Moving an item takes SHIFT_COST times
-- as long as passing it, so an item that belongs among the last MAX_SHIFTED may be inserted from the back instead.
local MAX_AHEAD, MAX_SHIFTED, SHIFT_COST = 10000, 1000, 10

local function item_position(item) return item.position or 0 end

local function rank_of(item) return item.is_first and -1 or item.step or 0 end

local BY_POSITION = { is_after = function(a, b) return item_position(a) > item_position(b) end }
local BY_PRIORITY = { is_after = function(a, b) return rank_of(a) > rank_of(b) end, max_ahead = MAX_AHEAD }
local BY_PRIORITY_AND_POSITION = {
  is_after = function(a, b)
    if rank_of(a) == rank_of(b) then return item_position(a) > item_position(b) end
    return rank_of(a) > rank_of(b)
  end,
  max_ahead = MAX_AHEAD,
}

-- Inserts an item behind all items that do not belong after it. Returns the new length of the list. The ledger remembers
-- the item that was appended last, so that a chunk in order need not read the list.
local function insert_sorted(ledger, list_key, item, order)
  local packed, last = encode_item(item), ledger.last_items[list_key]
  local function is_later(index)
    local other = redis.call('LINDEX', list_key, index)
    return other and order.is_after(decode_item(other), item)
  end
  local function append()
    ledger.last_items[list_key] = item
    return redis.call('RPUSH', list_key, packed)
  end
  if (last and not order.is_after(last, item)) or not is_later(-1) then return append() end

  local length = redis.call('LLEN', list_key)
  local low, high = 0, length - 1
  while low < high do
    local middle = math.floor((low + high) / 2)
    if is_later(middle) then high = middle else low = middle + 1 end
  end
  if low == 0 then return redis.call('LPUSH', list_key, packed) end
  if length - low <= math.min(MAX_SHIFTED, low / SHIFT_COST) then
    local later = redis.call('LRANGE', list_key, low, -1)
    redis.call('LTRIM', list_key, 0, low - 1)
    call_in_chunks('RPUSH', list_key, { packed, unpack(later) })
    return length + 1
  end
  if low > (order.max_ahead or math.huge) then return append() end
  return redis.call('LINSERT', list_key, 'BEFORE', redis.call('LINDEX', list_key, low), packed)
end
