-- Releases permits (tasks' shares of limits) of one worker process (`instance`), and unblocks the wait lists of those
-- limits. Safe to repeat after a lost reply.
--
-- KEYS  1 slots:<instance> (its permits), 2 members, 3 slot-owners
-- ARGV  1 prefix, 2 the instance if its permits may be released only when it is dead, otherwise '',
--       3... for each permit: its name, '1' if the task ran, '1' if the task will be delivered again, and the queue
--       of that delivery ('' for the same queue). If no permits are given, the first 500 are released with both flags.
-- Returns { number of remaining permits, or -1 if the instance is alive; the queues with an unblocked wait list }.

--- @include "broker/lua/membership.lua"
--- @include "features/admission/limits/lua/permits.lua"
--- @include "redis/lua/full-memory.lua"

local permits_key, members_key, owners_key, dead = KEYS[1], KEYS[2], KEYS[3], ARGV[2]
if dead ~= '' and has_lease(members_key, dead, now_seconds) then return { -1, {} } end
local ledger = open_ledger(ARGV[1])
allow_when_full(permits_key)

-- Returns true if the task's message has already come back and is first in the wait list of its `keepOrder` limit.
-- Retaining the permit would block that message, which is waiting for a free one.
local function is_at_front(permit)
  local packed = redis.call('LINDEX', key_wait_list(ledger.prefix, permit.queue, permit.ordered), 0)
  return packed and decode_item(packed).id == permit.id
end

local heirs_queues = {}

-- Reserves a released permit for the message that continues its task. Being first in its wait list would not be enough,
-- because the limit key can have a wait list in each queue.
local function hand_over(heir)
  local item, queue = decode_item(heir.item), heir.queue
  if not redis.call('ZSCORE', key_waiting(ledger.prefix, queue), item.field) then return end
  local list_key = key_wait_list(ledger.prefix, queue, item.ordered)
  if redis.call('LREM', list_key, 1, heir.item) == 0 then return end
  if redis.call('EXISTS', list_key) == 0 then remove_wait_list(ledger, queue, item.ordered) end
  make_wait(ledger, queue, heir_list_of(item.ordered), item, true)
  table.insert(heirs_queues, queue)
end

local function release(permit, use)
  for _, limit_key in ipairs(permit.limit_keys) do change_in_use(ledger, limit_key, -1) end
  for limit_key, start in pairs(not use.has_run and permit.starts or {}) do undo_start(ledger, limit_key, start) end
  if permit.heir then
    hand_over(permit.heir)
  elseif use.comes_again and permit.ordered and not is_at_front(permit) then
    local queue = use.queue ~= '' and use.queue or permit.queue
    retain_permit(ledger, permit.id, { limit_key = permit.ordered, queue = queue, position = permit.position })
  end
end

local names, uses = {}, {}
for i = 3, #ARGV, 4 do
  table.insert(names, ARGV[i])
  table.insert(uses, { has_run = ARGV[i + 1] == '1', comes_again = ARGV[i + 2] == '1', queue = ARGV[i + 3] })
end
if #names == 0 then names = { unpack(redis.call('HKEYS', permits_key), 1, 500) } end
if #names > 0 then
  local permits, limit_keys = redis.call('HMGET', permits_key, unpack(names)), {}
  for i, packed in ipairs(permits) do
    permits[i] = packed and decode_permit(packed)
    for _, limit_key in ipairs(packed and permits[i].limit_keys or {}) do limit_keys[#limit_keys + 1] = limit_key end
  end
  read_counters(ledger, limit_keys)
  for i, permit in ipairs(permits) do
    if permit then release(permit, uses[i] or { has_run = true, comes_again = true, queue = '' }) end
  end
  redis.call('HDEL', permits_key, unpack(names))
end

local opened, left = commit(ledger), redis.call('HLEN', permits_key)
for _, queue in ipairs(heirs_queues) do table.insert(opened, queue) end
if left == 0 and dead ~= '' then redis.call('SREM', owners_key, dead) end
return { left, opened }
