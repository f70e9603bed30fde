-- Finds the pending call for a debounce name.
--
-- KEYS   as in last-call.lua
-- Returns { task id, 1 } if the call waits in the queue's `parked` set of delayed messages, { task id, 0 } if it has
-- left that set but is not due yet, otherwise nil.
--- @include "redis/lua/clock.lua"
--- @include "broker/debounce/lua/last-call.lua"

local last = last_call()
if not last then return nil end
if last.is_parked then return { last.id, 1 } end
-- The message is no longer in the set of delayed messages. If it is not due yet, a stopping worker may have moved it to
-- the queue's list, where the caller will look for it. Earlier celeriac releases do not store `due`, so treat a missing
-- value as not due yet.
if (last.due or math.huge) > tonumber(now) then return { last.id, 0 } end
return nil
