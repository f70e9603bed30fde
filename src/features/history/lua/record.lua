-- Appends a chunk to the stream of task events and one to the stream of failures, trims both to their limits, updates
-- the counters and statistics, and renews the caller's recording lock (the lease).
-- A call that is resent after a lost reply has no effect.
-- KEYS: recorder, events, failures, then the hash of each counter, then each string to replace
-- ARGV: token, chunk number, lease in milliseconds, recorded-until time, TTL of the counters in milliseconds,
--   number of counters,
--   then for each stream: chunk or '', tasks in the chunk, maximum age in milliseconds, maximum tasks, maximum bytes,
--   then the field and the increment of each counter, then the value and the TTL in milliseconds of each string
-- Reply: 1, or 0 if another manager is now the recorder

--- @include "redis/lua/clock.lua"

local recorder = KEYS[1]
local now_ms = math.floor(tonumber(now) * 1000)

local state = redis.call('HMGET', recorder, 'token', 'batch')
if state[1] ~= ARGV[1] then
  return 0
end
if tonumber(state[2]) >= tonumber(ARGV[2]) then
  return 1
end
redis.call('HSET', recorder, 'batch', ARGV[2], 'lease', now_ms + tonumber(ARGV[3]), 'until', ARGV[4])

-- Appends the chunk at ARGV[at] to a stream, and trims it. The fields of the stream in the recorder hash begin with
-- `prefix`. Returns the maximum age.
local function append(stream, prefix, at)
  local chunk, tasks = ARGV[at], tonumber(ARGV[at + 1])
  local max_age_ms, max_tasks, max_bytes = tonumber(ARGV[at + 2]), tonumber(ARGV[at + 3]), tonumber(ARGV[at + 4])

  -- The recorder hash keeps running totals of the bytes and tasks in the stream, for trimming it below. If Redis has
  -- evicted either key, totals and stream no longer match, so start over with an empty stream.
  local totals = redis.call('HMGET', recorder, prefix .. 'bytes', prefix .. 'tasks')
  local total_bytes, total_tasks = tonumber(totals[1]), tonumber(totals[2])
  if total_bytes == nil or redis.call('EXISTS', stream) == 0 then
    redis.call('UNLINK', stream)
    total_bytes, total_tasks = 0, 0
  end
  if chunk ~= '' then
    redis.call('XADD', stream, '*', 'tasks', tasks, 'batch', chunk)
    total_bytes, total_tasks = total_bytes + #chunk, total_tasks + tasks
  end

  -- Delete the oldest entries while a limit is exceeded, and note which one. Stop after 100 and leave the rest to later
  -- calls, because a limit that was just lowered could otherwise make this script block Redis for long.
  for _ = 1, 100 do
    local oldest = redis.call('XRANGE', stream, '-', '+', 'COUNT', 1)[1]
    if not oldest then
      break
    end
    local id, entry_tasks, entry_bytes = oldest[1], tonumber(oldest[2][2]), #oldest[2][4]
    local limit = (tonumber(string.match(id, '^%d+')) <= now_ms - max_age_ms and 'age')
      or (total_bytes > max_bytes and 'bytes')
      or (total_tasks - entry_tasks >= max_tasks and 'tasks')
    if not limit then
      break
    end
    redis.call('XDEL', stream, id)
    redis.call('HSET', recorder, prefix .. 'limit', limit)
    total_bytes, total_tasks = total_bytes - entry_bytes, total_tasks - entry_tasks
  end
  redis.call('HSET', recorder, prefix .. 'bytes', total_bytes, prefix .. 'tasks', total_tasks)
  redis.call('PEXPIRE', stream, max_age_ms)
  return max_age_ms
end

local events_ms = append(KEYS[2], '', 7)
local failures_ms = append(KEYS[3], 'failures-', 12)
redis.call('PEXPIRE', recorder, math.max(events_ms, failures_ms, tonumber(ARGV[3]) * 2))

local last_counter = 3 + tonumber(ARGV[6])
for i = 4, #KEYS do
  local first, second = ARGV[9 + 2 * i], ARGV[10 + 2 * i]
  if i <= last_counter then
    redis.call('HINCRBY', KEYS[i], first, second)
    redis.call('PEXPIRE', KEYS[i], ARGV[5])
  else
    redis.call('SET', KEYS[i], first, 'PX', second)
  end
end
return 1
