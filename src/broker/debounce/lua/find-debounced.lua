-- Finds the latest call for a debounce name.
--
-- KEYS and ARGV as in last-call.lua
-- Returns { Redis' time, the call's state as from `state_of`, its task id, its queue }.
--- @include "broker/debounce/lua/last-call.lua"

local call = read_call()
local last = read_record(call.queue)
return { now, (state_of(last, call)), last and last.id or '', last and last.queue or '' }
