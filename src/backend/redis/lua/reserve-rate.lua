-- Rate limiter (GCRA) shared by all callers that use the same key. Calls are spaced evenly, and after an idle period a
-- burst of up to the limit is allowed. It uses the Redis clock, so client clock skew has no effect.
--
-- KEYS  1 the theoretical arrival time of the next call, in microseconds
-- ARGV  1 number of calls allowed per period, 2 the period in seconds
-- Returns 0 if the call is allowed (and counts it), or else the milliseconds to wait.

local t = redis.call('TIME')
local now = tonumber(t[1]) * 1000000 + tonumber(t[2])
local span = tonumber(ARGV[2]) * 1000000
local interval = span / tonumber(ARGV[1])
local due = math.max(tonumber(redis.call('GET', KEYS[1]) or '0'), now)
local wait = due + interval - span - now
if wait > 0 then return math.ceil(wait / 1000) end
redis.call('SET', KEYS[1], string.format('%.0f', due + interval), 'PX', math.ceil((due + interval - now) / 1000) + 1)
return 0
