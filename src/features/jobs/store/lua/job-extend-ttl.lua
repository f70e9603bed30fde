-- Extends the TTL of a waiting job's keys.
--
-- KEYS   1 checkpoint, 2 item results, 3... the other keys
-- ARGV   minimum TTL in seconds of 1 the other keys and 2 the progress
--- @include "features/jobs/store/lua/extend-job.lua"

extend_job({ unpack(KEYS, 3) }, ARGV[1], KEYS[1], KEYS[2], ARGV[2])
return 1
