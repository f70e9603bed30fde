-- Appends a batch of task events to the history stream, increments the per-minute counters, renews the caller's
-- recording lock (the lease), and trims the stream to its limits.
-- A batch that is resent after a lost reply has no effect.
-- KEYS: recorder, events, then the hash of each counter
-- ARGV: token, batch number, lease in milliseconds, recorded-until time, batch or '', finished tasks in the batch,
--   maximum age in milliseconds, maximum tasks, maximum bytes, TTL of the counters in milliseconds,
--   then the field and the increment of each counter
-- Reply: 1, or 0 if another manager is now the recorder

--- @include "redis/lua/clock.lua"

local recorder, events = KEYS[1], KEYS[2]
local batch, tasks = ARGV[5], tonumber(ARGV[6])
local max_age_ms, max_tasks, max_bytes = tonumber(ARGV[7]), tonumber(ARGV[8]), tonumber(ARGV[9])
local now_ms = math.floor(tonumber(now) * 1000)

local state = redis.call('HMGET', recorder, 'token', 'batch', 'bytes', 'tasks')
if state[1] ~= ARGV[1] then
  return 0
end
if tonumber(state[2]) >= tonumber(ARGV[2]) then
  return 1
end
redis.call('HSET', recorder, 'batch', ARGV[2], 'lease', now_ms + tonumber(ARGV[3]), 'until', ARGV[4])

-- The recorder hash keeps running totals of the bytes and tasks in the events stream, for trimming it below. If Redis
-- has evicted either key, totals and stream no longer match, so start over with an empty stream.
local total_bytes, total_tasks = tonumber(state[3]), tonumber(state[4])
if total_bytes == nil or redis.call('EXISTS', events) == 0 then
  redis.call('DEL', events)
  total_bytes, total_tasks = 0, 0
end
if batch ~= '' then
  redis.call('XADD', events, '*', 'tasks', tasks, 'batch', batch)
  total_bytes, total_tasks = total_bytes + #batch, total_tasks + tasks
end

-- Delete the oldest stream entries while the age, size or task limit is exceeded. Stop after 100 and leave the rest to
-- later calls, because a limit that was just lowered could otherwise make this script block Redis for long.
for _ = 1, 100 do
  local oldest = redis.call('XRANGE', events, '-', '+', 'COUNT', 1)[1]
  if not oldest then
    break
  end
  local id, entry_tasks, entry_bytes = oldest[1], tonumber(oldest[2][2]), #oldest[2][4]
  local is_old = tonumber(string.match(id, '^%d+')) <= now_ms - max_age_ms
  if not (is_old or total_bytes > max_bytes or total_tasks - entry_tasks >= max_tasks) then
    break
  end
  redis.call('XDEL', events, id)
  total_bytes, total_tasks = total_bytes - entry_bytes, total_tasks - entry_tasks
end
redis.call('HSET', recorder, 'bytes', total_bytes, 'tasks', total_tasks)
redis.call('PEXPIRE', recorder, math.max(max_age_ms, tonumber(ARGV[3]) * 2))
redis.call('PEXPIRE', events, max_age_ms)

for i = 3, #KEYS do
  redis.call('HINCRBY', KEYS[i], ARGV[5 + 2 * i], ARGV[6 + 2 * i])
  redis.call('PEXPIRE', KEYS[i], ARGV[10])
end
return 1
