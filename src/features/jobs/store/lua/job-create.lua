-- Writes the meta (`job:meta:<id>`, JSON) and the record (`celeriac:job:<id>`, a hash) of a new job, and indexes it.
--
-- KEYS   1 meta, 2 record, 3 the prefix of the index
-- ARGV   the arguments of `create_job`
-- Reply  1, or 0 if the job already exists
--- @include "features/jobs/store/lua/create-job.lua"

return create_job(KEYS[1], KEYS[2], KEYS[3], 1) and 1 or 0
