-- Reads limit configs and tracks their usage. A script reads each counter once, changes it in memory, and calls
-- `write_counts` at the end.
--
-- A limit key identifies one counter: the limit's name, optionally followed by a colon and a key (`tasks.export:acme`).
--
--   limits               name -> JSON with `concurrency`, `interval` and `tolerance` (seconds)
--   running:<limit key>  number of permits in use
--   rate:<limit key>     when the next start is due at the steady rate, and at the peak rate used to catch up
--
-- ARGV  1 the prefix of celeriac's keys

--- @include "broker/lua/keys.lua"
--- @include "redis/lua/clock.lua"

local prefix, clock = ARGV[1], tonumber(now)
-- A limit that opens within a millisecond counts as open, because the round-robin scores that one call assigns to wait
-- lists are spread over that millisecond.
local soon = clock + 0.001

-- A limit has headroom if its concurrency is at least this high and less than half of it is in use. New tasks may then
-- bypass its wait list. Smaller limits keep tasks in order.
local ROOMY = 20
-- A rate limit catches up on starts that are up to MAX_LATENESS seconds late. While it catches up, the time between
-- starts is PEAK_INTERVAL_RATIO times the normal interval.
local LATENESS, FASTEST = 1, 0.96

local allowances, counts = {}, {}

local function name_of(k) return string.match(k, '^[^:]*') end

-- Treats the given limits as unlimited, because they were removed from the caller's code. `names` is a JSON object
-- whose keys are the limit names.
local function ignore_limits(names)
  for name in pairs(cjson.decode(names)) do allowances[name] = {} end
end

-- Reads a limit's config. A corrupt config is treated as unlimited until a worker that declares the limit starts and
-- rewrites it.
local function read_allowance(name)
  local is_whole, limit = pcall(cjson.decode, redis.call('HGET', key_limits(prefix), name) or '{}')
  if not is_whole or type(limit) ~= 'table' then return {} end
  return {
    concurrency = tonumber(limit.concurrency),
    interval = tonumber(limit.interval),
    tolerance = tonumber(limit.tolerance) or 0,
  }
end

local function count_of(k)
  if counts[k] then return counts[k] end
  local name = name_of(k)
  allowances[name] = allowances[name] or read_allowance(name)
  local limit = allowances[name]
  local count = { limit = limit, change = 0 }
  if limit.concurrency then count.running = tonumber(redis.call('GET', key_running(prefix, k))) or 0 end
  if limit.interval then
    local due, peak = string.match(redis.call('GET', key_rate(prefix, k)) or '', '^(%S+) (%S+)$')
    count.due, count.peak = tonumber(due) or clock, tonumber(peak) or clock
    -- The next start is more than one interval away, so the rate was raised or the clock was set back. Reset it.
    if count.due > soon + limit.interval then
      count.due, count.peak, count.is_paced = clock + limit.interval, clock, true
    end
  end
  counts[k] = count
  return count
end

-- Returns the time at which the next task may start under a limit key, or math.huge if all permits are in use. The
-- second result is true if the limit has headroom.
local function opens(k)
  local count = count_of(k)
  local limit, running = count.limit, count.running
  if running and running >= limit.concurrency then return math.huge, false end
  if limit.interval then return math.max(count.due, count.peak - limit.tolerance), false end
  return 0, running ~= nil and limit.concurrency >= ROOMY and running * 2 < limit.concurrency
end

-- Acquires (`by` = 1) or releases (`by` = -1) a concurrency permit.
local function change_running(k, by)
  local count = count_of(k)
  count.change, count.is_freed = count.change + by, count.is_freed or by < 0
  if count.running then count.running = math.max(count.running + by, 0) end
end

-- Counts one task start against the rate limit. Returns the state that `undo_start` needs to revert it.
local function count_start(k)
  local count = count_of(k)
  local due, peak, interval = count.due, count.peak, count.limit.interval
  count.due = math.max(due, clock - LATENESS) + interval
  count.peak = math.max(peak, clock) + interval * FASTEST
  count.is_paced = true
  return { due, peak, count.due }
end

-- Reverts `count_start` for a task that did not run. Does nothing if another task has started since, because two starts
-- could then be too close together.
local function undo_start(k, start)
  local count = count_of(k)
  if not count.due or math.abs(count.due - start[3]) > 0.000002 then return end
  count.due, count.peak, count.is_paced, count.is_freed = start[1], start[2], true, true
end

-- Writes the changed counters to Redis. Returns the limit keys for which capacity was released.
local function write_counts()
  local freed = {}
  for k, count in pairs(counts) do
    local running_key = key_running(prefix, k)
    if count.change ~= 0 and redis.call('INCRBY', running_key, count.change) <= 0 then
      redis.call('DEL', running_key)
    end
    if count.is_paced then
      local ttl = math.max(math.ceil((math.max(count.due, count.peak) - clock + LATENESS) * 1000), 1)
      redis.call('SET', key_rate(prefix, k), string.format('%.6f %.6f', count.due, count.peak), 'PX', ttl)
    end
    if count.is_freed then freed[#freed + 1] = k end
  end
  return freed
end
