-- Resizes an existing backlog list to the size of its waiting set (see broker/lua/backlog.lua).
--
-- KEYS  1 backlog, 2 waiting
-- Returns true if the list is still too short, so that another call is needed.

--- @include "broker/lua/backlog.lua"

return sync_backlog(KEYS[1], KEYS[2], false)
