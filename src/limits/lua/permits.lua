-- Lets an item start, or makes it wait. A slot records what one start has taken from limits, so that it can be given back.
--
--   slots:instance   slot -> MessagePack of { the k in which it has a place... }, with `starts` by k for rates, and with
--                    `id`, `ordered` and `q` for `keepOrder`

--- @include "limits/lua/retained-permits.lua"
--- @include "limits/lua/wait-lists.lua"
--- @include "redis/lua/batches.lua"

local new_slots = {}

-- Frees the place that the item has kept, so that it can take it again at once. Returns whether it had one.
local function resume_place(item)
  return item.ordered ~= nil and free_place(item.id) == item.ordered
end

local function make_wait(q, k, item, is_first, has_place)
  if item.ordered and item.ordered ~= k then keep_place(item.id, item.ordered, q, item[1]) end
  join_line(q, k, item, is_first or (has_place and item.ordered == k))
end

-- Returns `slot`, or '' if there is nothing to give back.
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
