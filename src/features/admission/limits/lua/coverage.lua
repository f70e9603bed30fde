-- Compares a permit with the limits that a task needs.

--- @include "features/admission/limits/lua/ledger.lua"
--- @include "features/admission/limits/lua/records.lua"

-- Returns those of `limit_keys` that restrict anything, and that the named permit does not count against.
local function uncovered_keys(ledger, permits_key, permit_name, limit_keys)
  local packed = redis.call('HGET', permits_key, permit_name)
  local permit, covered, uncovered = packed and decode_permit(packed) or { limit_keys = {} }, {}, {}
  for _, limit_key in ipairs(permit.limit_keys) do covered[limit_key] = true end
  for limit_key in pairs(permit.starts or {}) do covered[limit_key] = true end
  for _, limit_key in ipairs(limit_keys) do
    local limit = counter_of(ledger, limit_key).limit
    if (limit.concurrency or limit.interval) and not covered[limit_key] then table.insert(uncovered, limit_key) end
  end
  return uncovered
end
