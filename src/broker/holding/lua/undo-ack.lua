-- Puts an acknowledged message back at the front of its list, because its task does not start after all. No other member can
-- have the message, so there is no fence.
--
-- KEYS  1 answers, 2 the list, 3 held    ARGV  1 and 2 for `once`, 3 the message

--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/once.lua"

return once(function()
  allow_when_full(KEYS[3])
  redis.call('RPUSH', KEYS[2], ARGV[3])
  return {}
end)
