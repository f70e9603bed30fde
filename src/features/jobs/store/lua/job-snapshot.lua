-- Reads a job for its next transition.
--
-- KEYS   as in transition.lua
-- Reply  the snapshot
--- @include "features/jobs/store/lua/transition.lua"

return snapshot()
