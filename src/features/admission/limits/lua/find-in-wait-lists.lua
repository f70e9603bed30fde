-- Searches for a message in the same range of several wait lists.
--
-- KEYS  1 unsorted:<queue>, 2 waiting:<queue>, 3... the wait lists
-- ARGV  1 the message's field in `unacked`, 2 first index, 3 number of items, 4 prefix, 5 the escaped queue name
-- Returns { number of the wait list or 0 if not found, messages ahead in that list, 1 if a list may have more items,
--           1 if the message has `keepOrder` and an unsorted message holds it up,
--           its `keepOrder` limit key or '', { its limit keys that allow no start now } }.

--- @include "features/admission/limits/lua/ledger.lua"
--- @include "features/admission/limits/lua/order.lua"
--- @include "features/admission/limits/lua/stale-items.lua"

local waiting_key = KEYS[2]
local field, first, count = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])

local function closed_limits(item)
  local ledger, closed = open_ledger(ARGV[4]), {}
  for _, limit_key in ipairs(item.limit_keys) do
    if not is_open(ledger, limit_key) then table.insert(closed, limit_key) end
  end
  return closed
end

local has_more = 0
for number = 1, #KEYS - 2 do
  local items = redis.call('LRANGE', KEYS[2 + number], first, first + count - 1)
  if #items == count then has_more = 1 end
  for i, packed in ipairs(items) do
    local item = string.find(packed, field, 1, true) and decode_item(packed)
    if item and item.field == field then
      local is_held = item.ordered and is_behind_unsorted(open_ledger(ARGV[4]), ARGV[5], item)
      local index = first + i - 1
      local ahead = index - count_stale(KEYS[2 + number], waiting_key, index)
      return { number, ahead, 0, is_held and 1 or 0, item.ordered or '', closed_limits(item) }
    end
  end
end
return { 0, 0, has_more, 0, '', {} }
