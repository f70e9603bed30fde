-- Checks whether a permit counts against all of these limit keys that restrict anything. Read-only.
--
-- KEYS  1 slots:<instance>    ARGV  1 prefix, 2 the permit's name, 3... limit keys
-- Returns 1 or 0.

--- @include "features/admission/limits/lua/coverage.lua"

return #uncovered_keys(open_ledger(ARGV[1]), KEYS[1], ARGV[2], { unpack(ARGV, 3) }) == 0 and 1 or 0
