-- Makes the calling job manager the only process that records task events, by taking an expiring lock (the lease).
-- KEYS: recorder
-- ARGV: token, lease duration in milliseconds
-- Reply: nil if another manager is recording. Otherwise, the time up to which events were recorded (Unix milliseconds,
-- 0 if never).

--- @include "redis/lua/clock.lua"

local now_ms = math.floor(tonumber(now) * 1000)
local state = redis.call('HMGET', KEYS[1], 'token', 'lease', 'until')
if state[1] ~= ARGV[1] and (tonumber(state[2]) or 0) > now_ms then
  return nil
end
redis.call('HSET', KEYS[1], 'token', ARGV[1], 'lease', now_ms + tonumber(ARGV[2]), 'batch', 0)
redis.call('PEXPIRE', KEYS[1], math.max(redis.call('PTTL', KEYS[1]), tonumber(ARGV[2]) * 2))
return tonumber(state[3]) or 0
