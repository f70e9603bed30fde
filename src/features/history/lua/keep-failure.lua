-- Stores a failed task, then deletes the oldest failures until the age, count and size limits are met.
-- KEYS: failed, failed index
-- ARGV: task id, details, message or '', maximum age in milliseconds, maximum tasks, maximum bytes

--- @include "redis/lua/clock.lua"
--- @include "features/history/lua/failed.lua"

local hash, index = KEYS[1], KEYS[2]
local id, facts, message = ARGV[1], ARGV[2], ARGV[3]
local max_age_ms, max_tasks, max_bytes = tonumber(ARGV[4]), tonumber(ARGV[5]), tonumber(ARGV[6])
local now_ms = math.floor(tonumber(now) * 1000)

-- Make the script fail here if Redis is out of memory. Redis checks `maxmemory` only until a script's first write,
-- and allows deletions even when full. If the deletions below came first, the HSET after them would pass unchecked.
-- Adding 0 changes nothing, but is a write that a full Redis rejects.
redis.call('HINCRBY', hash, 'bytes', 0)
-- If the hash has only the `bytes` field set above, it is new or Redis has evicted it. Any task ids still in the index
-- (a sorted set) then refer to failures that no longer exist, so delete the index too.
if redis.call('HLEN', hash) == 1 then
  redis.call('DEL', index)
end
delete_failure(hash, index, id)

redis.call('HSET', hash, 'f:' .. id, facts)
if message ~= '' then
  redis.call('HSET', hash, 'm:' .. id, message)
end
redis.call('ZADD', index, now_ms, id)
local bytes = redis.call('HINCRBY', hash, 'bytes', #facts + #message)

while true do
  local oldest = redis.call('ZRANGE', index, 0, 0, 'WITHSCORES')
  if #oldest == 0 then
    return
  end
  if bytes <= max_bytes and redis.call('ZCARD', index) <= max_tasks and tonumber(oldest[2]) > now_ms - max_age_ms then
    break
  end
  bytes = delete_failure(hash, index, oldest[1])
end
redis.call('PEXPIRE', hash, max_age_ms)
redis.call('PEXPIRE', index, max_age_ms)
