-- Called when the task that holds a unique key starts to run. With `until: 'started'`, the key is released. Otherwise,
-- if the message is about to be acknowledged, the key stays held for as long as the worker is alive.
--
-- KEYS, ARGV  as in records.lua and chunk.lua. BEGIN_UNIQUE in ../scripts.ts names the fields of a call.
-- Reply       for each call, { mayStart, isAwaited: true if other calls wait for the key that it has released }
--- @include "redis/lua/full-memory.lua"
--- @include "features/admission/unique/lua/chunk.lua"
--- @include "features/admission/unique/lua/release-key.lua"

local function remember_start(call, name, holder)
  local last = last_of(call, holder)
  if call.mode == 'join' then
    -- The task gives up its unique key, but its duplicates share its outcome and must wait for it. Record the run under
    -- a separate name for them. First delete any "finished" record that an earlier run with the same task id left, or
    -- they would take this run as finished.
    last.goes_on = true
    redis.call('DEL', key_unique(prefix, run_name(call.id, name)))
    save_holder(run_name(call.id, name), holder)
  end
  save_last(name, last, seconds_to_remember(holder, call.now))
end

local function begin(call)
  local name, holder = held_by(call)
  if not holder then return { mayStart = call.until_started ~= nil, isAwaited = false } end
  holder.early = call.is_acknowledged and true
  if call.is_expiry_lifted then holder.expires = nil end
  if name ~= call.key or not call.until_started then
    save_holder(name, holder)
    return { mayStart = true, isAwaited = false }
  end
  if is_remembered(call, holder) then remember_start(call, name, holder) end
  hand_over(name, holder)
  return { mayStart = true, isAwaited = has_waiters(name) }
end

allow_when_full(holders_key)
return each_call(begin)
