-- Writes and deletes a worker's own run records. A record that another process has taken is left to that process. Safe
-- to repeat.
--
-- KEYS  1 runners, 2 expiry, then for each change: the record's `run-records` and `answers` so far, and its next `run-records`
-- ARGV  for each change: the record's instance so far, its next instance, its name, and its entry or '' to delete it
-- Returns for each change whether the record was taken.

--- @include "broker/lua/run-records.lua"

local runners_key, expiry_key = KEYS[1], KEYS[2]
local taken, emptied = {}, {}

for i = 1, #ARGV / 4 do
  local records_key, answers_key, next_key = unpack(KEYS, 3 * i, 3 * i + 2)
  local instance, next_instance, name, entry = unpack(ARGV, 4 * i - 3, 4 * i)
  taken[i] = redis.call('HEXISTS', answers_key, taker_field(name))
  if taken[i] == 0 then
    redis.call('HDEL', records_key, name)
    emptied[instance] = records_key
    if entry ~= '' then record_run(runners_key, expiry_key, next_key, next_instance, name, entry) end
  end
end
for instance, records_key in pairs(emptied) do unlist_if_empty(runners_key, expiry_key, records_key, instance) end
return taken
