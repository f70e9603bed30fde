-- Reads the revoked task ids or stamps that have not expired.
--
-- KEYS  1 revoked or revoked-stamps
-- Returns { member, seconds until it expires, ... }.

--- @include "redis/lua/clock.lua"

local members = redis.call('ZRANGEBYSCORE', KEYS[1], '(' .. now_seconds, '+inf', 'WITHSCORES')
for i = 2, #members, 2 do members[i] = tostring(tonumber(members[i]) - now_seconds) end
return members
