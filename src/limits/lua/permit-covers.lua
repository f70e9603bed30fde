-- Checks whether a permit counts against all of these limit keys that restrict anything. Read-only.
--
-- KEYS  1 slots:<instance>    ARGV  1 prefix, 2 the permit's name, 3... limit keys
-- Returns 1 or 0.

--- @include "limits/lua/ledger.lua"
--- @include "limits/lua/records.lua"

local ledger, packed = open_ledger(ARGV[1]), redis.call('HGET', KEYS[1], ARGV[2])
local permit, covered = packed and decode_permit(packed) or { limit_keys = {} }, {}
for _, limit_key in ipairs(permit.limit_keys) do covered[limit_key] = true end
for limit_key in pairs(permit.starts or {}) do covered[limit_key] = true end
for i = 3, #ARGV do
  local limit = counter_of(ledger, ARGV[i]).limit
  if (limit.concurrency or limit.interval) and not covered[ARGV[i]] then return 0 end
end
return 1
