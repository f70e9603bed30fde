-- Finds the latest call for a debounce name.
--
-- KEYS and ARGV as in last-call.lua
-- Returns { Redis' time, the call's state as from `state_of`, its task id, delivery tag and queue, the time of the first
--           call in its series, 1 if a worker would notice that its message was overwritten }.
--- @include "features/admission/debounce/lua/last-call.lua"

local call = read_call()
local last = read_record(call.queue)
local named = last or { id = '', tag = '', queue = '' }
return { now, (state_of(last, call)), named.id, named.tag, named.queue, named.since or now, named.is_marked and 1 or 0 }
