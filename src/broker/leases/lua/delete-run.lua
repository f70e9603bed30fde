-- Deletes a run record that the caller has taken. Without a name, it only unlists an instance whose records have expired.
--
-- KEYS  1 runners, 2 expiry, 3 run-records    ARGV  1 the record's instance, 2 its name or ''

--- @include "broker/lua/run-records.lua"

delete_runs(KEYS[1], KEYS[2], KEYS[3], ARGV[1], ARGV[2])
return 1
