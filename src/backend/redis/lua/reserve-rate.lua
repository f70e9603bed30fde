-- A rate kept by all who share a key: turns come evenly, after a pause as many at once as the limit says (GCRA). By the
-- clock of Redis, so that nobody's own clock counts.
--
-- KEYS  1 when the next turn would be due if they came evenly, in microseconds
-- ARGV  1 turns, 2 in so many seconds
-- Returns 0: the turn is taken; else the milliseconds until there is one.

local t = redis.call('TIME')
local now = tonumber(t[1]) * 1000000 + tonumber(t[2])
local span = tonumber(ARGV[2]) * 1000000
local step = span / tonumber(ARGV[1])
local due = math.max(tonumber(redis.call('GET', KEYS[1]) or '0'), now)
local wait = due + step - span - now
if wait > 0 then return math.ceil(wait / 1000) end
redis.call('SET', KEYS[1], string.format('%.0f', due + step), 'PX', math.ceil((due + step - now) / 1000) + 1)
return 0
