-- Requeues an already acknowledged message at the front of its list, because its task will not start after all. No
-- other worker can have the message, but one may have failed its run record.
--
-- KEYS  1 answers, 2 the list, 3 held, and with a record: 4 runners, 5 expiry, 6 run-records, 7 its instance's answers
-- ARGV  1 and 2 for `once`, 3 the message, and with a record: 4 its instance, 5 its name

--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/once.lua"
--- @include "broker/lua/run-records.lua"

local instance, name = ARGV[4], ARGV[5]

return once(function()
  allow_when_full(KEYS[3])
  if name and redis.call('HEXISTS', KEYS[7], taker_field(name)) == 1 then return {} end
  redis.call('RPUSH', KEYS[2], ARGV[3])
  if name then delete_runs(KEYS[4], KEYS[5], KEYS[6], instance, name) end
  return {}
end)
