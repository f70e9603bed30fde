-- The Redis server's time, read once per script call.

local redis_time = redis.call('TIME')

-- The Unix time in whole seconds, and its microsecond part.
local now_seconds, now_micros = tonumber(redis_time[1]), tonumber(redis_time[2])

-- The current time as a string, `seconds.microseconds`. Use it for scores, because Lua would round a number to 14
-- digits.
local now = string.format('%d.%06d', now_seconds, now_micros)
