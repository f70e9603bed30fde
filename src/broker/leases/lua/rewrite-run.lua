-- Writes one of a worker's own run records again, perhaps under its new instance. Safe to repeat.
--
-- KEYS  1 runners, 2 expiry, 3 run-records and 4 answers of the record's instance so far, 5 its next run-records
-- ARGV  1 the record's instance so far, 2 its next instance, 3 its name, 4 its entry
-- Returns whether another process has taken the record. It is then left to that process.

--- @include "broker/lua/run-records.lua"

local runners_key, expiry_key, records_key, answers_key, next_key = unpack(KEYS)
local instance, next_instance, name, entry = unpack(ARGV)

if redis.call('HEXISTS', answers_key, taker_field(name)) == 1 then return true end
delete_runs(runners_key, expiry_key, records_key, instance, name)
record_runs(runners_key, expiry_key, next_key, next_instance, { name, entry })
return false
