-- Finds out whether a snooze has postponed a rate limit. The ledger decides when a task may start. The sorted set
-- `postponed` only lists the postponed limit keys with their ends, since one without waiting tasks is in no other list.

--- @include "features/admission/limits/lua/ledger.lua"

-- Returns the time at which the postponement of a limit key ends, or nil if it is not postponed.
local function postponed_until(ledger, limit_key)
  local counter = counter_of(ledger, limit_key)
  if not counter.limit.interval then return nil end
  local listed = tonumber(redis.call('ZSCORE', key_postponed(ledger.prefix), limit_key)) or 0
  -- A change of the rate may have ended a listed one.
  return listed > ledger.soon and counter.peak >= listed - 0.001 and listed or nil
end
