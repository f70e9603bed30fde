-- Releases the permits of a worker process, and unblocks the wait lists of their limits.

--- @include "features/admission/limits/lua/permits.lua"

-- Returns true if the task's message has already come back and is first in the wait list of its `keepOrder` limit.
-- Retaining the permit would block that message, which is waiting for a free one.
local function is_at_front(ledger, permit)
  local packed = redis.call('LINDEX', key_wait_list(ledger.prefix, permit.queue, permit.ordered), 0)
  return packed and decode_item(packed).id == permit.id
end

-- Reserves a released permit for the message that continues its task. Being first in its wait list would not be enough,
-- because the limit key can have a wait list in each queue. Returns false if that message no longer waits.
local function hand_over(ledger, heir)
  local item, queue = decode_item(heir.item), heir.queue
  if not redis.call('ZSCORE', key_waiting(ledger.prefix, queue), item.field) then return false end
  local list_key = key_wait_list(ledger.prefix, queue, item.ordered)
  if redis.call('LREM', list_key, 1, heir.item) == 0 then return false end
  if redis.call('EXISTS', list_key) == 0 then remove_wait_list(ledger, queue, item.ordered) end
  make_wait(ledger, queue, heir_list_of(item.ordered), item, true)
  return true
end

-- Returns the queue of the permit's heir, if that has got it.
local function release_permit(ledger, permit, use)
  for _, limit_key in ipairs(permit.limit_keys) do change_in_use(ledger, limit_key, -1) end
  for limit_key, start in pairs(not use.has_run and permit.starts or {}) do undo_start(ledger, limit_key, start) end
  if permit.heir then return hand_over(ledger, permit.heir) and permit.heir.queue end
  if use.comes_again and permit.ordered and not is_at_front(ledger, permit) then
    local queue = use.queue ~= '' and use.queue or permit.queue
    retain_permit(ledger, permit.id, { limit_key = permit.ordered, queue = queue, position = permit.position })
  end
  return nil
end

-- Releases the permits with these names, unless they are gone already, and commits the ledger. `use_of(i)` returns
-- `has_run`, `comes_again` and `queue` for the i-th name. Returns the same as `commit`.
local function release_permits(ledger, permits_key, names, use_of)
  if #names == 0 then return {}, {} end
  local permits, limit_keys, heirs_queues = redis.call('HMGET', permits_key, unpack(names)), {}, {}
  for i, packed in ipairs(permits) do
    permits[i] = packed and decode_permit(packed)
    for _, limit_key in ipairs(packed and permits[i].limit_keys or {}) do limit_keys[#limit_keys + 1] = limit_key end
  end
  read_counters(ledger, limit_keys)
  for i, permit in ipairs(permits) do
    heirs_queues[#heirs_queues + 1] = permit and release_permit(ledger, permit, use_of(i)) or nil
  end
  redis.call('HDEL', permits_key, unpack(names))
  local opened, freed = commit(ledger)
  for _, queue in ipairs(heirs_queues) do opened[#opened + 1], freed[queue] = queue, freed[queue] or {} end
  return opened, freed
end
