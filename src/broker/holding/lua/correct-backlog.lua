-- Resizes a queue's `backlog` list, if it exists, to the number of messages that wait for a limit. Monitoring tools
-- measure that list (see broker/lua/backlog.lua).
--
-- KEYS  1 backlog, 2 waiting
-- Returns true if the list is still too short, so that another call is needed.

--- @include "broker/lua/backlog.lua"

return sync_backlog(KEYS[1], KEYS[2], false)
