-- Starts a wait list item or makes it wait. A permit records what one task start has acquired from limits, so that it
-- can be released later.
--
--   slots:<instance>   permit name -> MessagePack list of the limit keys whose concurrency it uses. For rate limits it
--                      also has `starts`, by limit key. For `keepOrder` it has `id`, `ordered` and `q` (the queue).

--- @include "limits/lua/retained-permits.lua"
--- @include "limits/lua/wait-lists.lua"
--- @include "redis/lua/batches.lua"

local new_slots = {}

-- Releases the permit that the item's task has retained for `keepOrder`, so that the item can reacquire it immediately.
-- Returns true if there was one.
local function resume_place(item)
  return item.ordered ~= nil and free_place(item.id) == item.ordered
end

local function make_wait(q, k, item, is_first, has_place)
  if item.ordered and item.ordered ~= k then keep_place(item.id, item.ordered, q, item[1]) end
  join_line(q, k, item, is_first or (has_place and item.ordered == k))
end

-- Acquires all limits of an item. Returns the permit name, or '' if there will be nothing to release.
local function let_start(q, item, slot)
  local taken = {}
  for i = 2, #item do
    local k = item[i]
    local limit = count_of(k).limit
    if limit.concurrency then
      change_running(k, 1)
      taken[#taken + 1] = k
      if k == item.ordered then taken.id, taken.ordered, taken.q = item.id, k, q end
    end
    if limit.interval then
      taken.starts = taken.starts or {}
      taken.starts[k] = count_start(k)
    end
  end
  if not next(taken) then return '' end
  new_slots[#new_slots + 1], new_slots[#new_slots + 2] = slot, cmsgpack.pack(taken)
  return slot
end

local function write_slots(slots_key)
  call_in_batches('HSET', slots_key, new_slots)
end
