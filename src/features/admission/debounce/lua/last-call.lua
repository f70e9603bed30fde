-- Reads the record of a debounce name, and determines the state of its call (see the table in debounced.ts).
--
-- KEYS  1 debounce:<name>, 2 unacked, 3 unacked_index, 4 members, 5 revoked, 6 revoke-log
-- ARGV  1 prefix of celeriac's keys, 2 queue, 3 maximum seconds since the first call or '', 4 sender, 5 number of the
--       call at that sender, 6 time of the call or ''
--- @include "redis/lua/clock.lua"
--- @include "broker/lua/fence.lua"
--- @include "broker/lua/keys.lua"

-- A worker needs a few round trips to check a pinned call. If it takes longer than this, senders no longer wait for it.
local PINNED_SECONDS = 1

local function read_call()
  return {
    own = ARGV[1], queue = ARGV[2], max_wait = tonumber(ARGV[3]), sender = ARGV[4], number = ARGV[5], at = ARGV[6],
  }
end

-- Returns the record, or nil if there is none. `since` is the time of the first call in the series. The first form of
-- the record has only `id`, `tag`, `since` and `due`, so the other fields count only if `of` is the present tag.
local function read_record(default_queue)
  local id, tag, since, of, queue, closed, sender, number, at, pinned = unpack(
    redis.call('HMGET', KEYS[1], 'id', 'tag', 'since', 'of', 'queue', 'closed', 'sender', 'number', 'at', 'pinned')
  )
  if not id or not tag then return nil end
  if of ~= tag then return { id = id, tag = tag, since = since, queue = default_queue } end
  return {
    id = id, tag = tag, since = since, queue = queue, is_closed = closed == '1', is_marked = true,
    sender = sender, number = tonumber(number), at = tonumber(at),
    is_pinned = pinned and math.abs(tonumber(now) - tonumber(pinned)) < PINNED_SECONDS,
  }
end

local function is_newer(last, call)
  if last.sender == call.sender then return last.number > tonumber(call.number) end
  -- A recorded time in the future means that Redis' clock was set back. It must not block new calls.
  return last.at and call.at ~= '' and last.at > tonumber(call.at) and last.at <= tonumber(now)
end

local function escape_queue(queue) return (string.gsub(queue, '[%%:]', { ['%'] = '%25', [':'] = '%3A' })) end

-- Returns the set that owns the call's entry in `unacked`, and true if a worker holds it. Returns nil if its owner may
-- have started the task without closing the record.
local function owner_of(last, own)
  local owner_keys = { key_parked(own, last.queue), key_waiting(own, escape_queue(last.queue)) }
  for _, key in ipairs(owner_keys) do
    if owns(KEYS[3], key, last.tag) then return key end
  end
  if not last.is_marked then return nil end
  for _, instance in ipairs(redis.call('ZRANGE', KEYS[4], 0, -1)) do
    local key = key_held(own, instance)
    if owns(KEYS[3], key, last.tag) then
      return redis.call('HEXISTS', key_member(own, instance), 'debounce') == 1 and key or nil, true
    end
  end
end

-- Returns 'newer' if the recorded call was made after `call`, 'waiting' and the set that owns its message, 'requeued'
-- if its message can only be in a list, 'pinned' or 'closed'.
local function state_of(last, call)
  if not last then return 'closed' end
  if is_newer(last, call) then return 'newer' end
  -- A later call must not share the id of a revoked one.
  local is_revoked = redis.call('ZSCORE', KEYS[5], last.id) or redis.call('ZSCORE', KEYS[6], last.id)
  if last.is_closed or is_revoked then return 'closed' end
  if redis.call('HEXISTS', KEYS[2], last.tag) == 0 then return 'requeued' end
  local owner_key, is_held = owner_of(last, call.own)
  if is_held and last.is_pinned then return 'pinned' end
  return owner_key and 'waiting' or 'closed', owner_key
end
