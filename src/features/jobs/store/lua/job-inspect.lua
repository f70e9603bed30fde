-- Reads a job and its task's state for an action.
--
-- KEYS   as in action.lua
-- Reply  { the snapshot, the state, the versions of the job and of its state }
--- @include "features/jobs/store/lua/action.lua"

return { snapshot(JOB), redis.call('MGET', STATE)[1], job_version(), state_version() }
