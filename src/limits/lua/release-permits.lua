-- Releases permits (tasks' shares of limits) of one worker process (`instance`), and unblocks the wait lists of those
-- limits. Safe to repeat after a lost reply.
--
-- KEYS  1 slots:<instance> (its permits), 2 members, 3 slot-owners
-- ARGV  1 prefix, 2 the instance if its permits may be released only when it is dead, otherwise '',
--       3... for each permit: its name, '1' if the task ran, '1' if the task will be delivered again, and the queue
--       of that delivery ('' for the same queue). If no permits are given, the first 500 are released with both flags.
-- Returns { number of remaining permits, or -1 if the instance is alive; the queues with an unblocked wait list }.

--- @include "limits/lua/retained-permits.lua"
--- @include "limits/lua/wait-lists.lua"
--- @include "redis/lua/full-memory.lua"

local permits_key, members_key, owners_key, dead = KEYS[1], KEYS[2], KEYS[3], ARGV[2]
if dead ~= '' and tonumber(redis.call('ZSCORE', members_key, dead) or 0) > now_seconds then return { -1, {} } end
allow_when_full(permits_key)

-- Returns true if the message for the task's next attempt has already arrived and is first in line for the task's
-- `keepOrder` limit. Normally the task's share of that limit stays reserved until the next attempt arrives. Reserving
-- it now would block that message, which is waiting for a free share.
local function is_at_front(taken)
  local packed = redis.call('LINDEX', key_wait_list(prefix, taken.q, taken.ordered), 0)
  return packed and cmsgpack.unpack(packed).id == taken.id
end

local function release(packed, has_run, is_requeued, queue)
  local taken = cmsgpack.unpack(packed)
  for _, limit_key in ipairs(taken) do change_running(limit_key, -1) end
  for limit_key, start in pairs(not has_run and taken.starts or {}) do undo_start(limit_key, start) end
  if is_requeued and taken.ordered and not is_at_front(taken) then
    retain_permit(taken.id, taken.ordered, queue ~= '' and queue or taken.q)
  end
end

local names, returns = {}, {}
for i = 3, #ARGV, 4 do
  names[#names + 1], returns[#returns + 1] = ARGV[i], { ARGV[i + 1] == '1', ARGV[i + 2] == '1', ARGV[i + 3] }
end
if #names == 0 then names = { unpack(redis.call('HKEYS', permits_key), 1, 500) } end
if #names > 0 then
  for i, packed in ipairs(redis.call('HMGET', permits_key, unpack(names))) do
    if packed then release(packed, unpack(returns[i] or { true, true, '' })) end
  end
  redis.call('HDEL', permits_key, unpack(names))
end

local opened, left = commit(), redis.call('HLEN', permits_key)
if left == 0 and dead ~= '' then redis.call('SREM', owners_key, dead) end
return { left, opened }
