-- Adds jobs to the job index, or moves them to another status.
--
-- KEYS   1 the prefix of the index
-- ARGV   for each job, the arguments of `index_job`
--- @include "features/jobs/store/lua/index-job.lua"

for at = 1, #ARGV, 7 do index_job(KEYS[1], at) end
return 1
