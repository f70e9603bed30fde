--- @include "limits/unique/lua/records.lua"

-- If this call holds its unique key, returns the name and the content of the record that says so (under the key itself,
-- or under `run_name`). Returns nothing if another worker has received the message since, for example because this
-- worker was considered dead.
local function held_by(call)
  for _, name in ipairs({ call.key, call.is_joined_run and run_name(call.id, call.key) }) do
    local holder = load_holder(name)
    local is_message = holder and holder.id == call.id and (holder.tag or call.tag) == call.tag
    if is_message and (not call.instance or (holder.by or call.instance) == call.instance) then return name, holder end
  end
end

local function hand_over(name, holder)
  if holder.next then save_holder(name, holder.next) else redis.call('HDEL', holders_key, name) end
end

-- Records the call that last ran under a unique key, so that its duplicates that are still queued can be recognized
-- later. The caller sets `at`, `stored` and `goes_on` in `last` (see records.lua).
local function remember_last(name, holder, last)
  last.id, last.tag, last.ahead, last.ended = holder.id, holder.tag, holder.ahead, clock
  -- Choose the record's TTL. It must outlive the duplicates of this call that are still queued, and they will wait
  -- about as long as this call did. So keep it for a minute plus twice the time since this call was sent, up to a day.
  local seconds = math.min(60 + 2 * math.max(0, clock - holder.since), DAY)
  seconds = math.ceil(math.max(seconds, (holder.ahead or 0) - clock))
  redis.call('SET', key_unique(prefix, name), cmsgpack.pack(last), 'EX', seconds)
end
