-- The Redis server's time, read once per script call.

local redis_time = redis.call('TIME')

-- The Unix time in whole seconds, and its microsecond part.
local now_seconds, now_micros = tonumber(redis_time[1]), tonumber(redis_time[2])

-- The current time as a string, `seconds.microseconds`, for use as a sorted set score. It is not a number because Lua
-- keeps only 14 digits when it converts one to a string, which would cut off the microseconds.
local now = string.format('%d.%06d', now_seconds, now_micros)
