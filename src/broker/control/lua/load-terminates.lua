-- Reads the terminates of the last seconds, oldest first.
--
-- KEYS  1 terminates    ARGV  1 those seconds
-- Returns { member, seconds since it was stored, ... }.

--- @include "redis/lua/clock.lua"

local members = redis.call('ZRANGEBYSCORE', KEYS[1], now_seconds - tonumber(ARGV[1]), '+inf', 'WITHSCORES')
for i = 2, #members, 2 do members[i] = string.format('%.6f', tonumber(now) - tonumber(members[i])) end
return members
