-- Records the permit of a running task again, after Redis has lost it. Safe to repeat.
--
-- KEYS  1 slots:<instance> (its permits), 2 members, 3 slot-owners, 4 held:<instance>
-- ARGV  1 prefix, 2 instance, 3 the permit's name, 4 task id, 5 the message's field, or '' if it is acknowledged,
--       6... limit keys
-- Returns 1, or 0 if the worker counts as dead or the capacity is taken. The task must then stop.

--- @include "broker/lua/membership.lua"
--- @include "features/admission/limits/lua/permits.lua"
--- @include "redis/lua/full-memory.lua"

local permits_key, members_key, owners_key, held_key = unpack(KEYS)
local instance, name, field = ARGV[2], ARGV[3], ARGV[5]
if not has_lease(members_key, instance, now_seconds) then return 0 end
if redis.call('HEXISTS', permits_key, name) == 1 then return 1 end

-- If Redis has lost the hold too, a stopped task could not be requeued. It then finishes, even above the limit.
local is_only_copy = field ~= '' and not redis.call('ZSCORE', held_key, field)
local ledger, limit_keys = open_ledger(ARGV[1]), {}
for i = 6, #ARGV do
  local counter = counter_of(ledger, ARGV[i])
  if counter.in_use then
    if counter.in_use >= counter.limit.concurrency and not is_only_copy then return 0 end
    table.insert(limit_keys, ARGV[i])
  end
end

allow_when_full(permits_key)
for _, limit_key in ipairs(limit_keys) do change_in_use(ledger, limit_key, 1) end
redis.call('HSET', permits_key, name, encode_permit({ limit_keys = limit_keys, id = ARGV[4] }))
redis.call('SADD', owners_key, instance)
commit(ledger)
return 1
