-- Called when a worker is done with a message of a unique task. Releases the call's key or, if the call was waiting for
-- the key, removes it from the waiting calls.
--
-- KEYS, ARGV  as in records.lua and chunk.lua. RELEASE_UNIQUE in ../scripts.ts names the fields of a call.
-- Reply       for each call, { isAwaited: true if the calls that wait for the key should be woken }
--- @include "broker/lua/membership.lua"
--- @include "redis/lua/full-memory.lua"
--- @include "features/admission/unique/lua/chunk.lua"
--- @include "features/admission/unique/lua/waiters.lua"
--- @include "features/admission/unique/lua/release-key.lua"

-- Records that the holder has run, so that its duplicates can be recognized, and can find its outcome.
local function remember_run(call, name, holder)
  local last, seconds = last_of(call, holder), seconds_to_remember(holder, call.now)
  if call.mode ~= 'join' then return save_last(name, last, seconds) end
  local run = run_name(call.id, call.key)
  if call.run ~= 'replaced' then
    last.dropped = call.dropped
    -- If this is the last part of a replacement, tell the joined calls that it has ended.
    local remaining = name ~= run and redis.call('TTL', key_unique(prefix, run)) or 0
    if remaining > 0 then save_last(run, last, math.max(remaining, seconds)) end
    return save_last(name, last, seconds)
  end
  -- The replacement stores the outcome, perhaps much later. Other calls may have held the key by then, so the joined
  -- calls need a record of this run alone.
  last.replaced = true
  save_last(run, last, has_waiters(call.key) and DAY or seconds)
  last.goes_on = true
  if name == call.key then save_last(name, last, seconds) end
end

local function withdraw_as_successor(call)
  local holder = load_holder(call.key) or {}
  for _, field in ipairs({ 'step', 'next' }) do
    if holder[field] and holder[field].tag == call.tag then
      holder[field] = nil
      save_holder(call.key, holder)
    end
  end
end

-- Returns true if the worker stalled during the run, and its peers have requeued the message. With 'after', the key
-- stays with that message, because its second run would otherwise overwrite the work of a newer call.
local function stays_for_redelivery(call, holder)
  if call.mode ~= 'after' or not call.run or not call.instance or holder.early then return false end
  if has_lease(members_key, call.instance, call.now) then return false end
  return not redis.call('ZSCORE', key_held(prefix, call.instance), call.tag)
end

local function release(call)
  local waiter, field = load_waiter(call)
  if waiter then delete_waiter(call, field) end
  local name, holder = held_by(call)
  if holder then
    if call.run and is_remembered(call, holder) then remember_run(call, name, holder) end
    if not stays_for_redelivery(call, holder) then hand_over(name, holder) end
  elseif waiter then
    withdraw_as_successor(call)
  end
  -- `call.run` matters when the script is repeated after a lost reply: the first attempt has already released the key,
  -- so `holder` is nil, but the waiting calls have not been woken yet.
  return { isAwaited = (holder or call.run) ~= nil and has_waiters(call.key) }
end

allow_when_full(holders_key)
return each_call(release)
