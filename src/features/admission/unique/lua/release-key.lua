-- The steps of giving up a unique key.
--- @include "features/admission/unique/lua/records.lua"
--- @include "features/admission/unique/lua/call-order.lua"

-- If this call holds its unique key, returns the name and the content of the record that says so (under the key itself,
-- or under `run_name`). Returns nothing if another worker has received the message since, for example because this
-- worker was considered dead, or if the key has passed to the task's retry or replacement.
local function held_by(call)
  local has_run_record = call.until_started and call.mode == 'join'
  for _, name in ipairs({ call.key, has_run_record and run_name(call.id, call.key) or nil }) do
    local holder = load_holder(name)
    local is_message = holder and holder.id == call.id and (holder.tag or call.tag) == call.tag
    if is_message and (not call.instance or (holder.by or call.instance) == call.instance) then return name, holder end
  end
end

local function hand_over(name, holder)
  local successor = successor_of(holder)
  if successor then save_holder(name, successor) else redis.call('HDEL', holders_key, name) end
end

-- Returns false for a holder whose run leaves no record. With 'join', an intermediate part has no duplicates, because
-- its outcome is not what another call has asked for.
local function is_remembered(call, holder) return call.mode ~= 'join' or not holder.intermediate end

-- Returns the `last` record for a holder that gives up its key after running. `at` says which calls are its duplicates:
-- normally all that were sent until now.
local function last_of(call, holder)
  local last = { id = holder.id, tag = holder.tag, ahead = holder.ahead, ended = call.now, stored = call.stored or '' }
  if call.mode ~= 'after' then
    -- A terminated task has not done the work of the calls that were sent while it ran.
    last.at = call.run == 'terminated' and holder.since or call.now
    return last
  end
  -- In 'after' mode, a run stands only for older calls, and never lets a superseded call run after all.
  local before = load_last(call.key) or { at = 0 }
  if holder.yields or is_superseded(holder, before) then
    last.at, last.arrival = before.at, before.arrival
  else
    last.at, last.arrival = holder.since, holder.arrival
  end
  return last
end

-- Returns how long a holder's `last` record is kept. It must outlive the duplicates that are still queued, and they
-- will wait about as long as the holder did. So keep it for a minute plus twice the time since the holder was sent, up
-- to a day.
local function seconds_to_remember(holder, time)
  return math.max(math.min(60 + 2 * math.max(0, time - holder.since), DAY), (holder.ahead or 0) - time)
end
