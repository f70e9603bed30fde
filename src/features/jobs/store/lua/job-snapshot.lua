-- Reads jobs for their next transition.
--
-- KEYS   as in transition.lua
-- Reply  for each job its snapshot
--- @include "features/jobs/store/lua/transition.lua"

return answer_calls(jobs, snapshot)
