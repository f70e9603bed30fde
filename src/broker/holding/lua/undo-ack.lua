-- Requeues an already acknowledged message at the front of its list, because its task will not start after all. No
-- other worker can have the message, so no ownership check is needed.
--
-- KEYS  1 answers, 2 the list, 3 held    ARGV  1 and 2 for `once`, 3 the message

--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/once.lua"

return once(function()
  allow_when_full(KEYS[3])
  redis.call('RPUSH', KEYS[2], ARGV[3])
  return {}
end)
