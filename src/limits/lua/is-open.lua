-- Checks whether a limit would let another task start now. Read-only.
--
-- KEYS  1 limits
-- ARGV  1 prefix, 2 the limit key
-- Returns 1 if it would, otherwise 0.

--- @include "limits/lua/ledger.lua"

return is_open(open_ledger(ARGV[1]), ARGV[2]) and 1 or 0
