-- Deletes run records, and unlists their instance if it has none left. Safe to repeat.
--
-- KEYS  1 runners, 2 expiry, 3 run-records, and to leave the records that another process has taken: 4 answers
-- ARGV  1 the records' instance, 2... their names
-- Returns the names of the records that it has left.

--- @include "broker/lua/run-records.lua"

local names, taken = { unpack(ARGV, 2) }, {}

if KEYS[4] then
  local own = {}
  for i, taker in ipairs(takers_of(KEYS[4], names)) do table.insert(taker and taken or own, names[i]) end
  names = own
end
if #names > 0 then delete_runs(KEYS[1], KEYS[2], KEYS[3], ARGV[1], unpack(names)) end
return taken
