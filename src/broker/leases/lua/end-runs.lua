-- Deletes a worker's own run records. A record that another process has taken is left to that process. Safe to repeat.
--
-- KEYS  1 runners, 2 expiry, 3 run-records, 4 answers    ARGV  1 the records' instance, 2... their names
-- Returns the names of the records that were taken.

--- @include "broker/lua/run-records.lua"

local names, own, taken = { unpack(ARGV, 2) }, {}, {}

for i, taker in ipairs(takers_of(KEYS[4], names)) do table.insert(taker and taken or own, names[i]) end
if #own > 0 then delete_runs(KEYS[1], KEYS[2], KEYS[3], ARGV[1], unpack(own)) end
return taken
