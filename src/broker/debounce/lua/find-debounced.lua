-- Finds the pending call for a debounce name.
--
-- KEYS   as in last-call.lua
-- Returns { task id, 1 } if the call is parked, { task id, 0 } if it is not due yet but no longer parked, otherwise
-- nil.
--- @include "redis/lua/clock.lua"
--- @include "broker/debounce/lua/last-call.lua"

local last = last_call()
if not last then return nil end
if last.is_parked then return { last.id, 1 } end
-- Earlier celeriac releases do not store `due`, so a missing value counts as not due yet.
if (last.due or math.huge) > tonumber(now) then return { last.id, 0 } end
return nil
