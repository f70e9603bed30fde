-- Releases permits (tasks' shares of limits) of one worker process (`instance`), and unblocks the wait lists of those
-- limits. Safe to repeat after a lost reply.
--
-- KEYS  1 slots:<instance> (its permits), 2 members, 3 slot-owners
-- ARGV  1 prefix, 2 the instance if its permits may be released only when it is dead, otherwise '',
--       3... for each permit: its name, '1' if the task ran, '1' if the task will be delivered again, and the queue
--       of that delivery ('' for the same queue). If no permits are given, the first 500 are released with both flags.
-- Returns { number of remaining permits, or -1 if the instance is alive; the queues with an unblocked wait list }.

--- @include "broker/lua/membership.lua"
--- @include "features/admission/limits/lua/releasing.lua"
--- @include "redis/lua/full-memory.lua"

local permits_key, members_key, owners_key, dead = KEYS[1], KEYS[2], KEYS[3], ARGV[2]
if dead ~= '' and has_lease(members_key, dead, now_seconds) then return { -1, {} } end
allow_when_full(permits_key)

local names = {}
for i = 3, #ARGV, 4 do table.insert(names, ARGV[i]) end
if #names == 0 then names = { unpack(redis.call('HKEYS', permits_key), 1, 500) } end

local function use_of(number)
  local has_run, comes_again, queue = unpack(ARGV, 4 * number, 4 * number + 2)
  return { has_run = has_run ~= '', comes_again = comes_again ~= '', queue = queue or '' }
end

local opened = release_permits(open_ledger(ARGV[1]), permits_key, names, use_of)
local left = redis.call('HLEN', permits_key)
if left == 0 and dead ~= '' then redis.call('SREM', owners_key, dead) end
return { left, opened }
