-- Replaces the metas of jobs, and indexes those that have an entry.
--
-- KEYS, ARGV   as in transition.lua
-- Reply        for each job 'done', or the snapshot
--- @include "features/jobs/store/lua/transition.lua"

return change_jobs(function(job)
  write_lasting_meta(job)
  job.is_indexed = true
  return 'done'
end)
