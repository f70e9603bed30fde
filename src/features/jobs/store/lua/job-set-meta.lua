-- Replaces a job's meta, and indexes the job if there is an entry.
--
-- KEYS, ARGV   as in transition.lua
-- Reply        'done', or the snapshot
--- @include "features/jobs/store/lua/transition.lua"

if not is_known then return snapshot() end
write_status()
return 'done'
