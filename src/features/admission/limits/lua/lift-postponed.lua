-- Ends postponements, and reschedules their wait lists in all queues. The rate itself still applies.
--
-- KEYS  1 postponed    ARGV  1 prefix, 2... limit keys

--- @include "features/admission/limits/lua/postponements.lua"
--- @include "features/admission/limits/lua/wait-lists.lua"
--- @include "redis/lua/full-memory.lua"

allow_when_full(KEYS[1])
local ledger = open_ledger(ARGV[1])
for i = 2, #ARGV do
  local counter = counter_of(ledger, ARGV[i])
  if not counter.limit.interval then
    -- The postponement would return with the next rate that the limit gets.
    redis.call('DEL', key_rate(ledger.prefix, ARGV[i]))
    counter.is_freed = true
  elseif postponed_until(ledger, ARGV[i]) then
    counter.peak, counter.is_paced, counter.is_freed = math.max(counter.due, ledger.now), true, true
  end
  redis.call('ZREM', KEYS[1], ARGV[i])
end
commit(ledger)
