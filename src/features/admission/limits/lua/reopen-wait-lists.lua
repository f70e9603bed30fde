-- Unblocks the lists of messages that wait for a limit, after that limit has been raised or removed.
--
-- KEYS  1 lines:<queue>
-- ARGV  1 prefix, 2 queue, 3 JSON: limits to ignore, 4... limit keys

--- @include "features/admission/limits/lua/wait-lists.lua"
--- @include "redis/lua/full-memory.lua"

allow_when_full(KEYS[1])
local ledger = open_ledger(ARGV[1], ARGV[3])
for i = 4, #ARGV do reopen(ledger, ARGV[2], { ARGV[i] }) end
commit(ledger)
