-- Postpones the next permit of the last given limit key that has a rate. Its wait lists are rescheduled when a worker
-- next checks them. A repeat after a lost reply counts the seconds anew.
--
-- KEYS  1 limits    ARGV  1 prefix, 2 seconds, 3 '1' if these are the age of a stale permit, 4... limit keys
-- A stale permit reserves the next start. Returns { seconds until that, seconds postponed }, or {} if no limit has a rate.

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
for i = #ARGV, 4, -1 do
  local counter, wait, seconds = counter_of(ledger, ARGV[i]), 0, tonumber(ARGV[2])
  if counter.limit.interval then
    if ARGV[3] == '1' then
      local left = math.max(counter.due, counter.peak - counter.limit.tolerance, ledger.now) - ledger.now
      -- If the next start is only about one interval after the stale permit, no task has got a permit since.
      wait = seconds + left > 1.3 * counter.limit.interval and left or 0
      seconds = counter.limit.interval * counter.limit.peak_ratio
    else
      list_as_postponed(ARGV[i], ledger.now + seconds)
    end
    postpone_start(ledger, ARGV[i], wait + seconds)
    write_counters(ledger)
    return { tostring(wait), tostring(seconds) }
  end
end
return {}
