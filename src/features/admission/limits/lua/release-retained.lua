-- Releases the share of a concurrency limit (the permit) that a `keepOrder` task has kept while it was not running.
--
-- KEYS  1 kept
-- ARGV  1 prefix, 2 task id, 3 the permit's `since` value, or '' to match any
-- Returns the queues in which a waiting message may now start.

--- @include "features/admission/limits/lua/retained-permits.lua"
--- @include "features/admission/limits/lua/wait-lists.lua"

local ledger = open_ledger(ARGV[1])
release_retained(ledger, ARGV[2], ARGV[3] ~= '' and ARGV[3] or nil)
return commit(ledger)
