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
-- A limit that allows a start by the time `soon`, a millisecond from now, counts as allowing it now. This margin is
-- needed because the lists of waiting messages are sorted by their next start time, and lists that are ready get times
-- up to a millisecond ahead, to serve them round-robin (see wait-lists.lua).
local soon = clock + 0.001

-- A limit "has headroom" if its concurrency is at least this high and less than half of it is in use. New tasks may
-- then start ahead of those that already wait for the limit. Under smaller limits, tasks start in order.
local HEADROOM_CONCURRENCY = 20
-- If tasks start later than their rate limit allows, the following ones may start slightly faster to make up for it: at
-- PEAK_INTERVAL_RATIO times the normal interval. At most MAX_LATENESS seconds of delay are made up.
local MAX_LATENESS, PEAK_INTERVAL_RATIO = 1, 0.96

local configs, counts = {}, {}

local function name_of(limit_key) return string.match(limit_key, '^[^:]*') end

-- Treats the given limits as unlimited, because they were removed from the caller's code. `names` is a JSON object
-- whose keys are the limit names.
local function ignore_limits(names)
  for name in pairs(cjson.decode(names)) do configs[name] = {} end
end

-- Reads a limit's config. A corrupt config is treated as unlimited until a worker that declares the limit starts and
-- rewrites it.
local function read_config(name)
  local is_valid, limit = pcall(cjson.decode, redis.call('HGET', key_limits(prefix), name) or '{}')
  if not is_valid or type(limit) ~= 'table' then return {} end
  return {
    concurrency = tonumber(limit.concurrency),
    interval = tonumber(limit.interval),
    tolerance = tonumber(limit.tolerance) or 0,
  }
end

local function count_of(limit_key)
  if counts[limit_key] then return counts[limit_key] end
  local name = name_of(limit_key)
  configs[name] = configs[name] or read_config(name)
  local limit = configs[name]
  local count = { limit = limit, change = 0 }
  if limit.concurrency then count.running = tonumber(redis.call('GET', key_running(prefix, limit_key))) or 0 end
  if limit.interval then
    local due, peak = string.match(redis.call('GET', key_rate(prefix, limit_key)) or '', '^(%S+) (%S+)$')
    count.due, count.peak = tonumber(due) or clock, tonumber(peak) or clock
    -- `due`, the time of the next allowed start, is normally at most one interval away. If it is further, the rate was
    -- raised or Redis' clock was set back. Move it to one interval from now, so that tasks do not wait too long.
    if count.due > soon + limit.interval then
      count.due, count.peak, count.is_paced = clock + limit.interval, clock, true
    end
  end
  counts[limit_key] = count
  return count
end

-- Returns the earliest time at which this limit lets another task start, or math.huge if its concurrency is used up.
-- The second result is true if the limit has plenty of spare concurrency (see HEADROOM_CONCURRENCY).
local function opens_at(limit_key)
  local count = count_of(limit_key)
  local limit, running = count.limit, count.running
  if running and running >= limit.concurrency then return math.huge, false end
  if limit.interval then return math.max(count.due, count.peak - limit.tolerance), false end
  return 0, running ~= nil and limit.concurrency >= HEADROOM_CONCURRENCY and running * 2 < limit.concurrency
end

-- Adds `by` (1 or -1) to the number of tasks that count against a concurrency limit.
local function change_running(limit_key, by)
  local count = count_of(limit_key)
  count.change, count.is_freed = count.change + by, count.is_freed or by < 0
  if count.running then count.running = math.max(count.running + by, 0) end
end

-- Counts one task start against the rate limit. Returns the state that `undo_start` needs to revert it.
local function count_start(limit_key)
  local count = count_of(limit_key)
  local due, peak, interval = count.due, count.peak, count.limit.interval
  count.due = math.max(due, clock - MAX_LATENESS) + interval
  count.peak = math.max(peak, clock) + interval * PEAK_INTERVAL_RATIO
  count.is_paced = true
  return { due, peak, count.due }
end

-- Gives back to the rate limit a start that was counted for a task that then did not run. `start` is the result of
-- `count_start`. Does nothing if another task has started since, because the next start could then follow that one too
-- closely.
local function undo_start(limit_key, start)
  local count = count_of(limit_key)
  if not count.due or math.abs(count.due - start[3]) > 0.000002 then return end
  count.due, count.peak, count.is_paced, count.is_freed = start[1], start[2], true, true
end

-- Writes the changed counters to Redis. Returns the limit keys for which capacity was released.
local function write_counts()
  local freed = {}
  for limit_key, count in pairs(counts) do
    local running_key = key_running(prefix, limit_key)
    if count.change ~= 0 and redis.call('INCRBY', running_key, count.change) <= 0 then
      redis.call('DEL', running_key)
    end
    if count.is_paced then
      local ttl = math.max(math.ceil((math.max(count.due, count.peak) - clock + MAX_LATENESS) * 1000), 1)
      redis.call('SET', key_rate(prefix, limit_key), string.format('%.6f %.6f', count.due, count.peak), 'PX', ttl)
    end
    if count.is_freed then freed[#freed + 1] = limit_key end
  end
  return freed
end
