-- Finds the latest call for a debounce name.
--
-- KEYS and ARGV as in last-call.lua
-- Returns { Redis' time, the call's state as from `state_of`, its task id, delivery tag and queue }.
--- @include "broker/debounce/lua/last-call.lua"

local call = read_call()
local last = read_record(call.queue)
local named = last or { id = '', tag = '', queue = '' }
return { now, (state_of(last, call)), named.id, named.tag, named.queue }
