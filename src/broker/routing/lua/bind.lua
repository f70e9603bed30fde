-- Writes permanent bindings. kombu 5.7 deletes the bindings of an exchange whose deadline has passed, unless the
-- exchange's set of permanent bindings is non-empty. That set is not in KEYS and is written with pcall, because an ACL
-- written before kombu 5.7 may deny access to it, and binding must still work.
--
-- KEYS  the binding set of each exchange    ARGV  for each key: the binding, the key of the permanent set
-- Returns the number of bindings that were missing.

--- @include "redis/lua/full-memory.lua"

local missing = 0
for i, bindings_key in ipairs(KEYS) do
  local binding, permanent_key = ARGV[2 * i - 1], ARGV[2 * i]
  allow_when_full(bindings_key)
  missing = missing + redis.call('SADD', bindings_key, binding)
  redis.pcall('SADD', permanent_key, binding)
end
return missing
