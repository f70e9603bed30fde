-- Stores a debounced call, and replaces the pending call with the same debounce name. The call is parked until it is
-- due, unless it takes over the pending call's turn (turn.lua).
--
-- KEYS   1 to 6 as in last-call.lua, 7 expiry, 8 debounced, 9... the lists in which the sender found the pending call
-- ARGV   1 to 6 as in last-call.lua, 7 task id, 8 delivery tag, 9 message, 10 the end of its entry for `unacked`,
--        11 seconds to wait, 12 id of the pending call that the sender found ('' for none), 13 that call's message, if
--        it is in a list, 14 '1' to take over its turn
-- Returns 1, or 0 without writing anything if the pending call has changed since the sender checked.
--- @include "broker/lua/backlog.lua"
--- @include "broker/lua/send-once.lua"
--- @include "features/admission/debounce/lua/last-call.lua"
--- @include "features/admission/debounce/lua/open-records.lua"
--- @include "features/admission/debounce/lua/turn.lua"
--- @include "features/admission/lua/keys.lua"

local name_key, unacked_key, index_key, expiry_key, open_key = KEYS[1], KEYS[2], KEYS[3], KEYS[7], KEYS[8]
local id, tag, message, route, wait, expected, listed = unpack(ARGV, 7, 13)
local entry, takes_turn = '[' .. message .. route, ARGV[14] == '1'

-- Returns the list that has the pending call, and the index there.
local function find_listed()
  for i = 9, #KEYS do
    local index = redis.call('LPOS', KEYS[i], listed, 'RANK', -1)
    if index then return KEYS[i], index end
  end
end

-- Deletes the record of a replaced call that waits for a unique key (../../unique/lua/waiters.lua).
local function forget_waiter(own, replaced)
  local awaited_key = key_awaited_unique(own, replaced.tag)
  local unique_key = redis.call('GET', awaited_key)
  if not unique_key then return end
  local waiting_key = key_waiting_unique(own, unique_key)
  local by_id = redis.call('HGET', waiting_key, replaced.id)
  local is_by_id = by_id and cmsgpack.unpack(by_id).tag == replaced.tag
  redis.call('HDEL', waiting_key, is_by_id and replaced.id or replaced.tag)
  redis.call('DEL', awaited_key)
end

return send_once(function()
  local call = read_call()
  local last = read_record(call.queue)
  local state, owner_key = state_of(last, call)
  local list_key, index
  if state == 'requeued' then list_key, index = find_listed() end
  if state == 'newer' or state == 'pinned' then return 0 end
  if ((owner_key or list_key) and last.id or '') ~= expected then return 0 end
  if takes_turn and last.tag ~= tag then return 0 end

  local parked_key, since = key_parked(call.own, call.queue), id == expected and last.since or now
  local due = string.format('%.6f', math.min(now + wait, since + (call.max_wait or math.huge)))

  -- Both ways begin with a write that needs memory. At maxmemory, Redis rejects a script only if its first write does,
  -- so starting with a delete would let the script bypass that limit.

  local function take_turn()
    -- A requeue reads an entry and then writes it to the list, so it may write back the former message. The worker
    -- therefore compares its message with this copy (close-debounced.lua).
    redis.call('HSET', name_key, 'entry', entry)
    redis.call('HDEL', name_key, 'pinned')
    if list_key then return redis.call('LSET', list_key, index, with_position_of(listed, message)) end
    overwrite_entry(unacked_key, tag, redis.call('HGET', unacked_key, tag), entry)
    if owner_key == parked_key then set_owner(index_key, parked_key, tag, due) end
  end

  local function park()
    redis.call('HSET', unacked_key, tag, entry)
    set_owner(index_key, parked_key, tag, due)
    redis.call('HDEL', name_key, 'entry', 'pinned', 'unique')
    if list_key then redis.call('LREM', list_key, -1, listed) end
    if list_key or owner_key then forget_waiter(call.own, last) end
    if owner_key then
      delete_entries(unacked_key, index_key, owner_key, last.tag)
      sync_backlog(call.own .. 'backlog:' .. last.queue, key_waiting(call.own, escape_queue(last.queue)), false)
    end
  end

  if takes_turn then take_turn() else park() end
  redis.call(
    'HSET', name_key, 'id', id, 'tag', tag, 'since', since, 'due', due,
    'of', tag, 'queue', call.queue, 'closed', 0, 'sender', call.sender, 'number', call.number, 'at', call.at
  )
  keep_open(open_key, expiry_key, name_key, due)
  trim_open(open_key, expiry_key, unacked_key)
  return 1, true
end) or 1
