-- Takes a run record from its instance, which can then neither move nor delete it. The record stays until the taker is
-- done, so another process can take it again if the taker dies.
--
-- KEYS  1 run-records, 2 answers, 3 members, 4 expiry    ARGV  1 the record's name, 2 the taker's instance
-- Returns false if the record is gone, or if a registered worker has taken it.

--- @include "redis/lua/clock.lua"
--- @include "broker/lua/expire-later.lua"
--- @include "broker/lua/run-records.lua"

local records_key, answers_key, members_key, expiry_key = unpack(KEYS)
local name, taker = ARGV[1], ARGV[2]

if redis.call('HEXISTS', records_key, name) == 0 then return false end
local former = redis.call('HGET', answers_key, taker_field(name))
if former and former ~= taker and redis.call('ZSCORE', members_key, former) then return false end
expire_later(expiry_key, answers_key, now_seconds + RECORD_SECONDS)
redis.call('HSET', answers_key, taker_field(name), taker)
return true
