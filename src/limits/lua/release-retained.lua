-- Frees the place that a task has kept for `keepOrder`.
--
-- KEYS  1 kept    ARGV  1 prefix, 2 task id, 3 `since` of the place, or '' for any
-- Returns the q in which a line has opened.

--- @include "limits/lua/retained-permits.lua"
--- @include "limits/lua/wait-lists.lua"

free_place(ARGV[2], ARGV[3] ~= '' and ARGV[3] or nil)
return commit()
