-- Helpers that start a limited task or add its message to a wait list. A task that starts gets a permit: a record of
-- what it has used of its limits, so that this can be released later.
--
--   slots:<instance>   permit name -> MessagePack list of the limit keys whose concurrency it uses. For rate limits it
--                      also has `starts`, by limit key. For `keepOrder` it has `id`, `ordered` and `q` (the queue).

--- @include "limits/lua/retained-permits.lua"
--- @include "limits/lua/wait-lists.lua"
--- @include "redis/lua/batches.lua"

local new_permits = {}

-- With `keepOrder`, a task keeps its share of the limit between attempts. This frees that share, so that the task's new
-- message (`item`) can acquire it right away. Returns true if the task had kept one.
local function reclaim_permit(item)
  return item.ordered ~= nil and release_retained(item.id) == item.ordered
end

local function make_wait(queue, limit_key, item, is_first, has_retained)
  if item.ordered and item.ordered ~= limit_key then retain_permit(item.id, item.ordered, queue, item[1]) end
  enqueue(queue, limit_key, item, is_first or (has_retained and item.ordered == limit_key))
end

-- Counts a starting task against all its limits, and records this as a permit. Returns the permit's name, or '' if none
-- of the limits restricts concurrency or rate.
local function acquire_permit(queue, item, permit_name)
  local taken = {}
  for i = 2, #item do
    local limit_key = item[i]
    local limit = count_of(limit_key).limit
    if limit.concurrency then
      change_running(limit_key, 1)
      taken[#taken + 1] = limit_key
      if limit_key == item.ordered then taken.id, taken.ordered, taken.q = item.id, limit_key, queue end
    end
    if limit.interval then
      taken.starts = taken.starts or {}
      taken.starts[limit_key] = count_start(limit_key)
    end
  end
  if not next(taken) then return '' end
  new_permits[#new_permits + 1], new_permits[#new_permits + 2] = permit_name, cmsgpack.pack(taken)
  return permit_name
end

local function write_permits(permits_key)
  call_in_batches('HSET', permits_key, new_permits)
end
