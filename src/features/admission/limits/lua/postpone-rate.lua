-- Postpones the next permit of the last given limit key that has a rate. Its wait lists are rescheduled when a worker
-- next checks them. A repeat after a lost reply counts the seconds anew.
--
-- KEYS  1 limits    ARGV  1 prefix, 2 seconds, 3... limit keys
-- Returns 1, or 0 if none of the limits has a rate.

--- @include "features/admission/limits/lua/ledger.lua"
--- @include "redis/lua/full-memory.lua"

local ledger = open_ledger(ARGV[1])

-- See postponements.lua. The set expires with its last postponement.
local function list_as_postponed(limit_key, ends)
  local key = key_postponed(ledger.prefix)
  redis.call('ZADD', key, 'GT', string.format('%.6f', ends), limit_key)
  redis.call('ZREMRANGEBYSCORE', key, '-inf', string.format('(%.6f', ledger.now))
  local ttl = math.ceil(tonumber(ARGV[2]) * 1000)
  if redis.call('PTTL', key) < ttl then redis.call('PEXPIRE', key, string.format('%d', ttl)) end
end

allow_when_full(KEYS[1])
for i = #ARGV, 3, -1 do
  if counter_of(ledger, ARGV[i]).limit.interval then
    postpone_start(ledger, ARGV[i], tonumber(ARGV[2]))
    write_counters(ledger)
    list_as_postponed(ARGV[i], ledger.now + tonumber(ARGV[2]))
    return 1
  end
end
return 0
