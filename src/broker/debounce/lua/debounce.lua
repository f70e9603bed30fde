-- Parks a debounced call until it is due, and deletes the pending call with the same debounce name.
--
-- KEYS   1 to 4 as in last-call.lua, 5 unacked, 6 expiry, 7 (optional) the list that contains the pending call
-- ARGV   1 task id, 2 delivery tag, 3 entry for `unacked`, 4 seconds to wait, 5 maximum seconds since the first call
--        ('' for no limit), 6 id of the pending call that the sender found ('' for none), 7 that call's message, if it
--        is in KEYS[7]
-- Returns 1, or 0 without writing anything if the pending call has changed since the sender checked.
--- @include "redis/lua/clock.lua"
--- @include "broker/lua/expire-later.lua"
--- @include "broker/debounce/lua/last-call.lua"

local name_key, parked_key, index_key, unacked_key, list_key = KEYS[1], KEYS[2], KEYS[3], KEYS[5], KEYS[7]
local id, tag, entry, wait, max_wait, expected, listed = unpack(ARGV)

local last = last_call()
-- If the stored call has this call's delivery tag, the script has already run: the client lost the reply and sent it
-- again. Report success without changing anything.
if last and last.tag == tag then return 1 end
local is_parked = last and last.is_parked
local is_listed = last and list_key and not is_parked and redis.call('LPOS', list_key, listed, 'RANK', -1)
if ((is_parked or is_listed) and last.id or '') ~= expected then return 0 end

local since = id == expected and last.since or now
local due = now + wait
if max_wait ~= '' then due = math.min(due, since + max_wait) end
due = string.format('%.6f', due)
-- Store the new message before deleting the one that it replaces. At maxmemory, Redis rejects a script only if its
-- first write needs memory. Starting with a delete would let the script bypass that limit.
redis.call('HSET', unacked_key, tag, entry)
set_owner(index_key, parked_key, tag, due)
if is_parked then delete_entries(unacked_key, index_key, parked_key, last.tag) end
if is_listed then redis.call('LREM', list_key, -1, listed) end
redis.call('HSET', name_key, 'id', id, 'tag', tag, 'since', since, 'due', due)
expire_later(KEYS[6], name_key, due + 60)
return 1
