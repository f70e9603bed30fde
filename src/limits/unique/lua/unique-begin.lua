-- Called when the task that holds a unique key starts to run. With `until: 'started'`, the key is released. Otherwise,
-- if the message is about to be acknowledged, the key stays held for as long as the worker is alive.
--
-- KEYS   as in records.lua
-- ARGV   2... for each call, the values in FIELDS (BeginningCall in scripts.ts)
-- Reply  for each call: { 'lost' } if it must not start, { 'awaited' } if other calls wait for the released key,
--        otherwise { 'done' }
--- @include "redis/lua/full-memory.lua"
--- @include "limits/unique/lua/release-key.lua"

local FIELDS = { 'key', 'id', 'tag', 'instance', 'mode', 'until_started', 'is_acknowledged', 'stored' }

local function begin(call)
  call.is_joined_run = call.until_started and call.mode == 'join' or nil
  local name, holder = held_by(call)
  if not holder then return { call.until_started and 'done' or 'lost' } end
  holder.early = call.is_acknowledged and true
  if name ~= call.key or not call.until_started then
    save_holder(name, holder)
    return { 'done' }
  end
  local at = call.mode == 'after' and holder.since or clock
  remember_last(name, holder, { at = at, stored = call.stored or '', goes_on = call.is_joined_run })
  hand_over(name, holder)
  if call.is_joined_run then
    -- The task has just given up its unique key, but its duplicates share its outcome ('join' mode) and must wait for
    -- it. Record the run under a separate name for them. First delete any "finished" record that an earlier run with
    -- the same task id left, or they would take this run as finished.
    redis.call('DEL', key_unique(prefix, run_name(call.id, name)))
    save_holder(run_name(call.id, name), holder)
  end
  return { redis.call('EXISTS', key_waiting_unique(prefix, name)) == 1 and 'awaited' or 'done' }
end

allow_when_full(holders_key)
return each_call(FIELDS, begin)
