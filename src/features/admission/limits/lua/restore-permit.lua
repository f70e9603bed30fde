-- Records the permit of a running task again, after Redis has lost it or other workers have released it. Safe to repeat.
--
-- KEYS  1 slots:<instance> (its permits), 2 members, 3 slot-owners, 4 slots:<the instance that got the permit>
-- ARGV  1 prefix, 2 instance, 3 the permit's name, 4 task id, 5 '1' if the task must not exceed its limits,
--       6 queue, 7 the limit key that has `keepOrder` or '', 8 the message's position or '', 9... limit keys
-- Returns 'restored', 'exceeds' (restored above a limit), 'taken' (not restored, because of ARGV[5]) or 'no-lease'.

--- @include "broker/lua/membership.lua"
--- @include "features/admission/limits/lua/permits.lua"
--- @include "redis/lua/full-memory.lua"

local permits_key, members_key, owners_key, former_key = unpack(KEYS)
local prefix, instance, name, id, must_yield, queue, ordered, position = unpack(ARGV, 1, 8)
if not has_lease(members_key, instance, now_seconds) then return 'no-lease' end
if redis.call('HEXISTS', permits_key, name) == 1 then return 'restored' end
allow_when_full(permits_key)

local function record(packed)
  redis.call('HSET', permits_key, name, packed)
  redis.call('SADD', owners_key, instance)
end

-- The worker has rejoined before another one released the permits of its former instance, so this one still counts.
local former = redis.call('HGET', former_key, name)
if former then
  redis.call('HDEL', former_key, name)
  record(former)
  return 'restored'
end

local ledger, permit, is_full = open_ledger(prefix), { limit_keys = {}, id = id }, false
-- With `keepOrder`, the release has retained the permit for this very task, which is no rival.
if ordered ~= '' then release_retained(ledger, id) end
for i = 9, #ARGV do
  local counter = counter_of(ledger, ARGV[i])
  if counter.in_use then
    is_full = is_full or counter.in_use >= counter.limit.concurrency
    table.insert(permit.limit_keys, ARGV[i])
    if ARGV[i] == ordered then permit.ordered, permit.queue, permit.position = ordered, queue, tonumber(position) end
  end
end

local is_refused = is_full and must_yield == '1'
if not is_refused then
  for _, limit_key in ipairs(permit.limit_keys) do change_in_use(ledger, limit_key, 1) end
  record(encode_permit(permit))
end
commit(ledger)
return is_refused and 'taken' or is_full and 'exceeds' or 'restored'
