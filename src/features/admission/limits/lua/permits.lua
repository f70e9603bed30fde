-- Helpers that start a limited task or add its message to a wait list. A task that starts gets a permit: a record of
-- what it has used of its limits, so that this can be released later.
--
--   slots:<instance>   permit name -> the permit (records.lua)

--- @include "features/admission/limits/lua/retained-permits.lua"
--- @include "features/admission/limits/lua/wait-lists.lua"
--- @include "redis/lua/chunks.lua"

-- Releases the permit that is retained under the task id `id`, so that `item` can acquire it right away. Returns the
-- permit if it was one of the item's `keepOrder` key.
local function reclaim_permit(ledger, item, id)
  local retained = item.ordered and release_retained(ledger, id)
  return retained and retained.limit_key == item.ordered and retained or nil
end

-- Makes an item wait for `limit_key`. If it has had its turn under `keepOrder`, it retains that permit meanwhile.
local function make_wait(ledger, queue, limit_key, item, is_first)
  if item.ordered and item.ordered ~= limit_key then
    local retained = { limit_key = item.ordered, queue = queue, position = item.position }
    retained.field, retained.is_waiting = item.field, true
    retain_permit(ledger, item.id, retained)
  end
  enqueue(ledger, queue, limit_key, item, is_first)
end

-- Counts a starting task against all its limits, and records this as a permit. Returns the permit's name, or '' if none
-- of the limits restricts concurrency or rate.
local function acquire_permit(ledger, queue, item, permit_name)
  local permit = { limit_keys = {}, id = item.id, starts = nil, ordered = nil, queue = nil, position = nil }
  for _, limit_key in ipairs(item.limit_keys) do
    local limit = counter_of(ledger, limit_key).limit
    if limit.concurrency then
      change_in_use(ledger, limit_key, 1)
      table.insert(permit.limit_keys, limit_key)
      if limit_key == item.ordered then permit.ordered, permit.queue, permit.position = limit_key, queue, item.position end
    end
    if limit.interval then
      permit.starts = permit.starts or {}
      permit.starts[limit_key] = count_start(ledger, limit_key)
    end
  end
  if #permit.limit_keys == 0 and not permit.starts then return '' end
  table.insert(ledger.new_permits, permit_name)
  table.insert(ledger.new_permits, encode_permit(permit))
  return permit_name
end

local function write_permits(ledger, permits_key)
  call_in_chunks('HSET', permits_key, ledger.new_permits)
end
