-- Parks a debounced call until it is due, and deletes the pending call with the same debounce name.
--
-- KEYS   1 to 6 as in last-call.lua, 7 expiry, 8... the lists in which the sender found the pending call
-- ARGV   1 to 6 as in last-call.lua, 7 task id, 8 delivery tag, 9 entry for `unacked`, 10 seconds to wait, 11 id of the
--        pending call that the sender found ('' for none), 12 that call's message, if it is in a list
-- Returns 1, or 0 without writing anything if the pending call has changed since the sender checked.
--- @include "broker/lua/backlog.lua"
--- @include "broker/lua/expire-later.lua"
--- @include "broker/debounce/lua/last-call.lua"

-- The record must outlast the wait of its message. A worker shortens this when it closes the record, which it cannot
-- do if the message is purged or run by a Python worker.
local OPEN_SECONDS = 30 * 86400

local name_key, unacked_key, index_key, expiry_key = KEYS[1], KEYS[2], KEYS[3], KEYS[7]
local id, tag, entry, wait, expected, listed = unpack(ARGV, 7)

local function list_with(message)
  for i = 8, #KEYS do
    if redis.call('LPOS', KEYS[i], message, 'RANK', -1) then return KEYS[i] end
  end
end

local call = read_call()
local last = read_record(call.queue)
-- The client lost the reply and sent the script again.
if last and last.tag == tag then return 1 end
local state, owner_key = state_of(last, call)
local list_key = state == 'requeued' and list_with(listed)
if state == 'newer' or ((owner_key or list_key) and last.id or '') ~= expected then return 0 end

local since = id == expected and last.since or now
local due = string.format('%.6f', math.min(now + wait, since + (call.max_wait or math.huge)))
-- Store the new message before deleting the one that it replaces. At maxmemory, Redis rejects a script only if its
-- first write needs memory. Starting with a delete would let the script bypass that limit.
redis.call('HSET', unacked_key, tag, entry)
set_owner(index_key, key_parked(call.own, call.queue), tag, due)
if list_key then redis.call('LREM', list_key, -1, listed) end
if owner_key then
  delete_entries(unacked_key, index_key, owner_key, last.tag)
  sync_backlog(call.own .. 'backlog:' .. last.queue, key_waiting(call.own, escape_queue(last.queue)), false)
end
redis.call(
  'HSET', name_key, 'id', id, 'tag', tag, 'since', since, 'due', due,
  'of', tag, 'queue', call.queue, 'closed', 0, 'sender', call.sender, 'number', call.number, 'at', call.at
)
expire_later(expiry_key, name_key, due + OPEN_SECONDS)
return 1
