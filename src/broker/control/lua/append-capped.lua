--- @include "redis/lua/clock.lua"

-- Appends members to a sorted set that is used as a log, and drops its oldest members beyond `max_size`. The scores
-- are Redis' time in microseconds, and increase strictly even if the clock is set back, so a reader can resume after
-- the last score that it has seen.
local function append_capped(key, members, max_size)
  local last = tonumber(redis.call('ZRANGE', key, -1, -1, 'WITHSCORES')[2] or 0)
  local first = math.max(last + 1, now_seconds * 1000000 + now_micros)
  for i, member in ipairs(members) do redis.call('ZADD', key, string.format('%.0f', first + i - 1), member) end
  redis.call('ZREMRANGEBYRANK', key, 0, -1 - max_size)
end
