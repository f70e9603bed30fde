-- Decides for each received message of a unique task whether it acquires its key, waits, or is a duplicate.
--
-- KEYS   as in records.lua
-- ARGV   2... for each call, the values in FIELDS (EnteringCall in scripts.ts)
-- Reply  for each call, one of the following (EnterResult in scripts.ts):
--        { 'run' }, { 'later' }, { 'copy' }, { 'duplicate', id }, { 'search', id, queue, token },
--        { 'wait', seconds, time, '1' if another message was woken }, { 'ended', seconds, time, id, '1' if stored }
--- @include "redis/lua/full-memory.lua"
--- @include "limits/unique/lua/holder-liveness.lua"
--- @include "limits/unique/lua/waiters.lua"

local FIELDS = {
  'key', 'id', 'tag', 'instance', 'mode', 'until_started', 'queue', 'sent_at', 'eta', 'expires',
  'is_redelivered', 'is_replacement', 'continues', 'predecessor', 'is_unsure', 'found', 'missing', 'has_no_outcome',
}
-- Interval at which a waiting call rechecks its unique key, in case the task that holds the key was lost. With many
-- waiting calls the interval grows, so that they make at most 100 checks per second in total.
local RECHECK_SECONDS = 5
-- Minimum interval between two searches of the queues for the message of the task that holds a key.
local SEARCH_SECONDS = 1
-- A task releases its unique key before it stores its outcome. Duplicates that share that outcome ('join' mode)
-- therefore poll for it every POLL_SECONDS, for up to STORING_SECONDS.
local STORING_SECONDS, POLL_SECONDS = 30, 0.5

local function park_reply(kind, seconds, ...)
  return { kind, tostring(seconds), string.format('%.3f', clock + seconds), ... }
end

local function wait(call, seconds)
  local waiting_key = key_waiting_unique(prefix, call.key)
  save_waiter(call.key, call.field, { since = call.since, queue = call.queue, tag = call.tag, of = call.of })
  redis.call('EXPIRE', waiting_key, DAY)
  redis.call('SET', key_awaited_unique(prefix, call.tag), call.key, 'EX', DAY)
  return park_reply('wait', seconds or math.max(RECHECK_SECONDS, redis.call('HLEN', waiting_key) / 100), call.woke)
end

-- Returns the reply that rejects a call as a duplicate of task `id`. The reply is 'copy' if the call has the same task
-- id as that task or as the task that holds the key: both then share one result key, so the duplicate must not store a
-- result.
local function reject(call, id, holder)
  if call.id == id or (holder and call.id == holder.id) then return { 'copy' } end
  return { 'duplicate', id }
end

-- Checks whether `holder`, the call that has the unique key, still exists (see `liveness_of` for the results). If only
-- a search of the queues can show that, returns nil and the reply for `call`: 'search', or 'wait' if the last search
-- was too recent.
local function check_holder(call, name, holder)
  if call.predecessor == holder.id then return 'gone' end
  if holder.list then
    -- The call that has the unique key (`holder`) is still in its queue, whereas a worker has already received `call`.
    -- Give the key to `call` if it was sent first, if the duplicate mode is 'after', or if no live worker consumes the
    -- other call's queue. `ahead` records for how long the overtaken call may still arrive.
    local must_yield = call.mode == 'after' or call.since < holder.since
    local consumers_key = key_consumers(prefix, holder.queue)
    if must_yield or (not call.is_unsure and redis.call('ZCOUNT', consumers_key, clock, '+inf') == 0) then
      call.ahead = clock + DAY
      return 'gone'
    end
  end
  local liveness = liveness_of(holder, call.is_unsure)
  if liveness ~= 'unseen' then return liveness end
  -- The call that has the unique key (`holder`) has no message in `unacked`, so the worker must search the queues for
  -- it. If it has done so without success (`call.missing`), the key is free. If both calls have the same task id, free
  -- the key without a search: a search by id would only find this call's own message.
  if holder.id == call.id or call.missing == token_of(holder) then return 'gone' end
  if call.found == token_of(holder) then
    holder.seen = clock
    save_holder(name, holder)
    return 'alive'
  end
  local rest = (holder.seen or 0) + SEARCH_SECONDS - clock
  if rest <= 0 then return nil, { 'search', holder.id, holder.queue or call.queue, token_of(holder) } end
  if call.since <= holder.seen then return 'alive' end
  return nil, wait(call, math.ceil(rest * 1000) / 1000)
end

-- In 'join' mode, returns the reply for a call that shares the outcome of task `id`. Returns nil if that task will have
-- no outcome.
local function join(call, id, last)
  local name = run_name(id, call.key)
  local ended = load_last(name) or (last and last.id == id and not last.goes_on and last)
  if ended then
    if call.has_no_outcome then return nil end
    return park_reply('ended', clock - ended.ended < STORING_SECONDS and POLL_SECONDS or 0, ended.id, ended.stored)
  end
  local run = load_holder(name)
  if not run then return nil end
  call.of = id
  local liveness, reply = check_holder(call, name, run)
  return reply or (liveness ~= 'gone' and wait(call) or nil)
end

-- If the call was sent before an earlier task released the unique key, it is that task's duplicate. Returns the reply
-- for such a call, and nil for any other.
local function reply_for_past_holder(call, holder, last)
  local is_covered = last and call.since <= last.at
  if is_covered and (call.mode ~= 'join' or last.id == call.id) then return reject(call, last.id, holder) end
  if call.mode ~= 'join' then return nil end
  local has_joined = call.of and not (holder and holder.id == call.of)
  return (has_joined and join(call, call.of, last)) or (is_covered and join(call, last.id, last)) or nil
end

-- In 'after' mode, only the newest duplicate waits to run next. This maps delivery tags to the 'wait' replies given so
-- far in this script run. If a newer duplicate follows in the same batch, the older one's reply is changed to a
-- rejection before the worker sees it.
local unparked = {}

-- In 'after' mode, only the newest call waits to run after the task that holds the key. Records this call as that one
-- (`holder.next`). The call that waited before is woken, and is then rejected as a duplicate.
local function wait_as_next(call, holder, liveness)
  if call.since < holder.since then return liveness == 'alive' and reject(call, holder.id) or wait(call) end
  local current_next = holder.next
  if current_next and current_next.tag ~= call.tag then
    local is_older = call.since < current_next.since or (call.since == current_next.since and call.id < current_next.id)
    if is_older then return reject(call, current_next.id, holder) end
    local reply = unparked[current_next.tag]
    if reply then
      call.woke = reply[4]
      local rejection = reject(current_next, call.id, holder)
      for i = 1, 4 do reply[i] = rejection[i] end
    else
      local waiter, field = load_waiter({ key = call.key, id = current_next.id, tag = current_next.tag })
      if waiter then wake(call.key, field, waiter) end
      call.woke = '1'
    end
  end
  holder.next = { id = call.id, tag = call.tag, queue = call.queue, since = call.since, expires = call.expires }
  save_holder(call.key, holder)
  unparked[call.tag] = wait(call)
  return unparked[call.tag]
end

-- Returns the reply for a call whose key is held by another call, or nil if that holder is gone.
local function reply_for_holder(call, holder)
  local liveness, reply = check_holder(call, call.key, holder)
  if liveness == nil or liveness == 'gone' then return reply end
  if call.continues then return wait(call) end
  if call.mode == 'after' then return wait_as_next(call, holder, liveness) end
  if liveness == 'ending' then return wait(call) end
  if call.mode == 'skip' or call.id == holder.id then return reject(call, holder.id) end
  call.of = holder.id
  return wait(call)
end

local function holder_from(call, former)
  return {
    id = call.id, tag = call.tag, queue = call.queue, by = call.instance, expires = call.expires,
    since = former and former.since or call.since, next = former and former.next, ahead = call.ahead,
  }
end

local function enter(call)
  local holder, last = load_holder(call.key), load_last(call.key)
  local waiter, field = load_waiter(call)
  local is_holder = holder and holder.tag == call.tag
  local run_reply = { call.eta and tonumber(call.eta) > clock and 'later' or 'run' }
  call.field, call.of, call.expires = field, waiter and (waiter.of or waiter.run), tonumber(call.expires)
  call.since = (is_holder and holder.since) or tonumber(call.sent_at) or (waiter and waiter.since) or clock
  call.ahead = (is_holder and holder.ahead) or (last and last.ahead)

  -- With `until: 'started'`, a task gives up its unique key when it first starts. A retry or a redelivery of it
  -- therefore runs without the key. In 'join' mode, duplicates still wait for its outcome, so point the record of its
  -- run to the new message.
  if call.until_started and not is_holder and not waiter and (call.continues or call.is_redelivered) then
    local name = run_name(call.id, call.key)
    local run = call.mode == 'join' and load_holder(name)
    if run then save_holder(name, holder_from(call, run)) end
    return run_reply
  end
  -- Set `continues`, which skips the duplicate check, if this message carries on a task that already had the unique
  -- key. It may be a redelivery after a worker died before the acknowledgment, or the replacement of a task that called
  -- `replace`. Without this, the task would be rejected as a duplicate of itself.
  local was_last = last and last.id == call.id
  call.continues = call.continues
    or (call.is_redelivered and was_last and (last.tag or call.tag) == call.tag)
    or (call.is_replacement and (was_last or (holder and holder.id == call.id)))
  local reply = not is_holder and not call.continues and reply_for_past_holder(call, holder, last)
  while not reply and holder and holder.tag ~= call.tag do
    reply = reply_for_holder(call, holder)
    -- Stop if the call must wait or is a duplicate (`reply`). Also stop if the unique key belongs to an earlier attempt
    -- of this same task (a retry or a resumed job): the call then inherits the key, and the call that waits to run
    -- afterwards (`next`). Otherwise the key's owner is gone, so check the call that is next in line.
    if reply or (call.continues and (holder.id == call.id or holder.id == call.predecessor)) then break end
    holder = holder.next
  end
  if reply then return reply end
  save_holder(call.key, holder_from(call, holder))
  if waiter then delete_waiter(call, field) end
  return run_reply
end

allow_when_full(holders_key)
return each_call(FIELDS, enter)
