-- Called when a worker is done with a message of a unique task. Releases the call's key or, if the call was waiting for
-- the key, removes it from the waiting calls.
--
-- KEYS   as in records.lua
-- ARGV   2... for each call, the values in FIELDS (ReleasingCall in scripts.ts)
-- Reply  for each call: { 'awaited' } if the calls that wait for the key should be woken, otherwise { 'done' }
--- @include "redis/lua/full-memory.lua"
--- @include "limits/unique/lua/release-key.lua"
--- @include "limits/unique/lua/waiters.lua"

local FIELDS = { 'key', 'id', 'tag', 'instance', 'mode', 'until_started', 'run', 'stored' }

local function release(call)
  call.is_joined_run = call.until_started and call.mode == 'join' or nil
  local waiter, field = load_waiter(call)
  if waiter then delete_waiter(call, field) end
  local name, holder = held_by(call)
  if holder then
    -- Calls with this unique key that were sent up to the time `at` will count as duplicates of this run. Normally that
    -- is now. In 'after' mode, or if the task was terminated, calls sent during the run must still run, so it is the
    -- time at which this call was sent.
    local at = (call.mode == 'after' or call.run == 'terminated') and holder.since or clock
    if call.run then remember_last(name, holder, { at = at, stored = call.stored or '' }) end
    hand_over(name, holder)
  elseif waiter and call.mode == 'after' then
    local other = load_holder(call.key)
    if other and other.next and other.next.tag == call.tag then
      other.next = nil
      save_holder(call.key, other)
    end
  end
  -- Tell the worker to recheck the calls that wait for the unique key, if this call had the key (`holder`) or has run.
  -- `call.run` matters when the script is repeated after a lost reply: the first attempt has already released the key,
  -- so `holder` is nil, but the waiting calls have not been rechecked yet.
  local is_awaited = (holder or call.run) and redis.call('EXISTS', key_waiting_unique(prefix, call.key)) == 1
  return { is_awaited and 'awaited' or 'done' }
end

allow_when_full(holders_key)
return each_call(FIELDS, release)
