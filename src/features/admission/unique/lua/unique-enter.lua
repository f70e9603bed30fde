-- Decides for each received message of a unique task whether it acquires its key, waits, or is a duplicate. It follows
-- the tables in ../README.md: `role_of` classifies the call, and `enter` applies the row for that role.
--
-- KEYS, ARGV  as in records.lua and chunk.lua. ENTER_UNIQUE in ../scripts.ts names the fields of a call.
-- Reply       for each call, an EnterResult or a Search (../scripts.ts)
--- @include "redis/lua/full-memory.lua"
--- @include "features/admission/unique/lua/chunk.lua"
--- @include "features/admission/unique/lua/waiters.lua"
--- @include "features/admission/unique/lua/call-order.lua"
--- @include "features/admission/unique/lua/holder-liveness.lua"

-- Interval at which a waiting call rechecks its unique key, in case the task that holds the key was lost.
local RECHECK_SECONDS = 5
-- The interval grows with the number of waiting calls, so that they make at most this many checks per second in total.
local MAX_CHECKS_PER_SECOND = 100
-- Minimum interval between two searches of the queues for the message of the task that holds a key.
local SEARCH_SECONDS = 1
-- A task releases its unique key before it stores its outcome. Duplicates that share that outcome ('join' mode)
-- therefore poll for it every POLL_SECONDS, for up to STORING_SECONDS.
local STORING_SECONDS, POLL_SECONDS = 30, 0.5

-- Replies

local function run(call) return { kind = call.eta and tonumber(call.eta) > call.now and 'later' or 'run' } end

-- Records the call as a waiter, and returns the delay until it is checked again: `seconds`, or more in a crowd.
local function add_waiter(call, seconds)
  local waiting_key = key_waiting_unique(prefix, call.key)
  save_waiter(call.key, call.field, {
    since = call.since, arrival = call.arrival, queue = call.queue, tag = call.tag, of = call.of,
    continues = call.is_part or nil,
  })
  redis.call('EXPIRE', waiting_key, DAY)
  redis.call('SET', key_awaited_unique(prefix, call.tag), call.key, 'EX', DAY)
  return math.max(seconds, redis.call('HLEN', waiting_key) / MAX_CHECKS_PER_SECOND)
end

local function wait(call, exact_seconds)
  local usual_seconds = add_waiter(call, RECHECK_SECONDS)
  local seconds = exact_seconds or usual_seconds
  return { kind = 'wait', seconds = seconds, dueAt = call.now + seconds, hasWoken = false }
end

-- Rejects a call as a duplicate of task `id`. The reply is 'copy' if the call has the same task id as that task or as
-- the task that holds the key: both then share one result key, so the duplicate must not store a result.
local function reject(call, id, holder)
  if call.id == id or (holder and call.id == holder.id) then return { kind = 'copy' } end
  return { kind = 'duplicate', of = id }
end

-- Returns the holder record that a waiting call gets when the key is handed over to it.
local function successor_from(call)
  return {
    id = call.id, tag = call.tag, queue = call.queue, since = call.since, arrival = call.arrival, expires = call.expires,
    yields = call.is_part or nil, intermediate = call.is_intermediate and true,
  }
end

-- Is the holder still there?

-- Returns true if a received call takes the key from a holder that is still in its queue.
local function overtakes(call, holder)
  if call.mode == 'after' then return true end
  -- In the other modes, the holder would become a duplicate.
  if call.role == 'rerun' then return false end
  if call.since < holder.since then return true end
  return not call.is_unsure and #with_lease(key_consumers(prefix, holder.queue), call.now) == 0
end

-- Returns 'alive', 'ending' or 'gone' for the holder (see `liveness_of`). If only a search of the queues can show
-- which, returns nil and the reply for `call`: 'search', or 'wait' if the last search was too recent.
local function check_holder(call, name, holder)
  if call.predecessor == holder.id then return 'gone' end
  if holder.list and overtakes(call, holder) then
    call.ahead = call.now + DAY
    return 'gone'
  end
  local liveness = liveness_of(holder, call.now, call.is_unsure)
  if liveness then return liveness end
  -- If both calls have the same task id, a search by id would only find this call's own message.
  if holder.id == call.id or call.missing == token_of(holder) then return 'gone' end
  if call.found == token_of(holder) then
    holder.seen = call.now
    save_holder(name, holder)
    return 'alive'
  end
  local rest = (holder.seen or 0) + SEARCH_SECONDS - call.now
  if rest <= 0 then
    return nil, { kind = 'search', id = holder.id, queue = holder.queue or call.queue, token = token_of(holder) }
  end
  if call.since <= holder.seen then return 'alive' end
  return nil, wait(call, math.ceil(rest * 1000) / 1000)
end

-- Mode 'join'

-- Returns the reply that sends the worker to look for the outcome of a run that has released the key.
local function fetch_outcome(call, ended)
  local age, seconds = call.now - ended.ended, 0
  if ended.replaced and age < DAY - 1 then
    -- Nothing reports the end of a replacement, which may run anywhere. So poll, less and less often.
    call.of = ended.id
    seconds = add_waiter(call, math.min(math.max(POLL_SECONDS, age / 10), RECHECK_SECONDS))
    redis.call('EXPIRE', key_unique(prefix, run_name(ended.id, call.key)), math.ceil(DAY - age))
  elseif age < STORING_SECONDS then
    seconds = POLL_SECONDS
  end
  return {
    kind = 'ended', of = ended.id, isStored = ended.stored == '1', isReplaced = ended.replaced and true or nil,
    dropped = ended.dropped, seconds = seconds, dueAt = call.now + seconds,
  }
end

-- Returns the reply for a call that shares the outcome of task `id`, or nil if that task will have no outcome.
local function join(call, id, last)
  local name = run_name(id, call.key)
  local ended = load_last(name) or (last and last.id == id and not last.goes_on and last)
  if ended then return not call.has_no_outcome and fetch_outcome(call, ended) or nil end
  local running = load_holder(name)
  if not running then return nil end
  call.of = id
  local liveness, reply = check_holder(call, name, running)
  return reply or (liveness ~= 'gone' and wait(call) or nil)
end

-- Mode 'after'

-- Ends the wait of `former`, the call that was to run next, because `call` is newer. `unparked` maps delivery tags to
-- the 'wait' replies of this chunk. Such a reply is changed to a rejection before the worker sees it; any other call is
-- woken, and rejected when it enters again. Returns true if a call was woken.
local function displace(former, call, holder, unparked)
  local reply = unparked[former.tag]
  if reply then
    for field, value in pairs(reject(former, call.id, holder)) do reply[field] = value end
    return reply.hasWoken
  end
  local waiter, field = load_waiter({ key = call.key, id = former.id, tag = former.tag })
  if waiter then wake(call.key, field, waiter) end
  return true
end

-- Only the newest call waits to run after the holder. Records this call as that one (`holder.next`), or rejects it.
local function wait_as_next(call, holder, liveness, unparked)
  if not holder.yields and compare_age(call, holder) < 0 then
    return liveness == 'alive' and reject(call, holder.id) or wait(call)
  end
  local former, has_woken = holder.next, false
  if former and former.tag ~= call.tag then
    local order = compare_age(call, former)
    if order < 0 or (order == 0 and call.id < former.id) then return reject(call, former.id, holder) end
    has_woken = displace(former, call, holder, unparked)
  end
  holder.next = successor_from(call)
  save_holder(call.key, holder)
  local reply = wait(call)
  reply.hasWoken, unparked[call.tag] = has_woken, reply
  return reply
end

-- Parts of a replacement

-- Returns true if the message belongs to the replacement of a task that has or had the key. It does that task's work,
-- so it is neither a duplicate nor a newer call.
local function is_part(call, holder, last, waiter)
  if call.origin == 'rerun' then return false end
  if call.is_marked_part then return true end
  -- Parts that were sent in an earlier format have no mark. The ids still identify a first or last one.
  if call.origin ~= 'replacement' then return false end
  if waiter and waiter.continues then return true end
  if holder and holder.tag ~= call.tag and (holder.id == call.id or holder.id == call.parent) then return true end
  return last and (last.id == call.id or (last.id == call.parent and call.since <= last.ended))
end

-- Lets a part wait for the key. One part at a time is recorded as the holder's successor.
local function wait_as_part(call, holder)
  if not holder.step then
    holder.step = successor_from(call)
    save_holder(call.key, holder)
  end
  return wait(call)
end

-- The decision

local function role_of(call, holder, last, waiter)
  if holder and holder.tag == call.tag then return 'holder' end
  local continues = call.is_part or call.origin == 'retry' or call.origin == 'resume'
  if call.until_started and not waiter and (continues or call.is_redelivered) then return 'keyless' end
  if call.origin == 'rerun' then return 'rerun' end
  if continues then return 'continuing' end
  -- The task has run and released the key, but its worker died before the acknowledgment.
  if call.is_redelivered and last and last.id == call.id and (last.tag or call.tag) == call.tag then
    return 'continuing'
  end
  return 'new'
end

-- Returns the reply for a new call that is a duplicate of an earlier holder, and nil for any other.
local function reply_for_past_holder(call, holder, last)
  local is_duplicate = last and is_superseded(call, last)
  if is_duplicate and (call.mode ~= 'join' or last.id == call.id) then return reject(call, last.id, holder) end
  if call.mode ~= 'join' then return nil end
  if holder and holder.id == call.of then
    -- The last part of a replacement has the id of the replaced task. A call that joined before the replacement keeps
    -- looking for the outcome, wherever that part runs. Any other waits for the holder.
    local ended = load_last(run_name(call.of, call.key))
    return ended and ended.replaced and call.since <= ended.ended and join(call, call.of, last) or nil
  end
  return (call.of and join(call, call.of, last)) or (is_duplicate and join(call, last.id, last)) or nil
end

-- Returns the reply for a call whose key is held by another call, or nil if that holder is gone.
local function reply_for_holder(call, holder, unparked)
  local liveness, reply = check_holder(call, call.key, holder)
  if liveness == nil or liveness == 'gone' then return reply end
  if call.is_part and not call.until_started then return wait_as_part(call, holder) end
  if call.role ~= 'new' then return wait(call) end
  if call.mode == 'after' then return wait_as_next(call, holder, liveness, unparked) end
  if liveness == 'ending' then return wait(call) end
  if call.mode == 'skip' or call.id == holder.id then return reject(call, holder.id) end
  call.of = not holder.intermediate and holder.id or nil
  return wait(call)
end

-- Returns the holder record for a call. `former` is the record that it takes over, if any.
local function holder_from(call, former)
  local first = former or call
  -- Such a call does older work than its send time says. A record that it inherits already has the right age.
  local is_older_work = call.is_part or call.origin == 'rerun' or call.origin == 'resume'
  local is_inherited = former and not former.list
  return {
    id = call.id, tag = call.tag, queue = call.queue, by = call.instance, expires = call.expires, ahead = call.ahead,
    since = first.since, arrival = first.list and call.arrival or first.arrival, next = first.next,
    step = first.step and first.step.tag ~= call.tag and first.step or nil,
    yields = first.yields or (is_older_work and not is_inherited) or nil,
    intermediate = call.is_intermediate and true,
  }
end

-- Adds to the call what earlier deliveries of its message have recorded. A message keeps the age that it got first,
-- unless a debounced call has overwritten it.
local function recall(call, own_record, waiter, last)
  local position = tonumber(call.position)
  call.since = (own_record and own_record.since) or tonumber(call.sent_at) or (waiter and waiter.since)
    or (position and position / 1e6) or call.now
  if waiter then
    call.arrival, call.of = waiter.arrival, waiter.of or waiter.run
  elseif position then
    call.arrival = { list = call.source, position = position, is_stamped = call.sent_at and true }
  end
  if call.turn_at then call.since, call.arrival = tonumber(call.turn_at), nil end
  call.ahead = (own_record and own_record.ahead) or (last and last.ahead)
  call.expires = tonumber(call.expires)
end

local function enter(call, unparked)
  local holder, last = load_holder(call.key), load_last(call.key)
  local waiter, field = load_waiter(call)
  recall(call, holder and holder.tag == call.tag and holder, waiter, last)
  call.field, call.is_part = field, is_part(call, holder, last, waiter)
  call.role = role_of(call, holder, last, waiter)

  if call.role == 'keyless' then
    -- In 'join' mode, duplicates still wait for the task's outcome, so point the record of its run to the new message.
    local name = run_name(call.id, call.key)
    local running = call.mode == 'join' and load_holder(name)
    if running then save_holder(name, holder_from(call, running)) end
    return run(call)
  end

  local reply = call.role == 'new' and reply_for_past_holder(call, holder, last)
  if reply then return reply end
  -- Pass over the holders that are gone. The key of such a holder belongs to the call that was to run after it.
  while holder and holder.tag ~= call.tag do
    reply = reply_for_holder(call, holder, unparked)
    if reply then return reply end
    local is_own_task = call.role == 'continuing' and (holder.id == call.id or holder.id == call.predecessor)
    if is_own_task then break end
    holder = successor_of(holder)
  end
  save_holder(call.key, holder_from(call, holder))
  if waiter then delete_waiter(call, field) end
  return run(call)
end

allow_when_full(holders_key)
local unparked = {}
return each_call(function(call) return enter(call, unparked) end)
