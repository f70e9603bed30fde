-- The ledger: the configs and counters of limits, as one script call sees them. A script opens it, changes it in memory,
-- and writes it at the end (`commit` in wait-lists.lua).
--
-- A limit key identifies one counter: the limit's name, optionally followed by a colon and a key (`tasks.export:acme`).
--
--   limits               name -> JSON with `concurrency`, `interval`, `tolerance` (seconds) and `strictRate`
--   running:<limit key>  number of permits in use, including the retained ones
--   rate:<limit key>     when the next start is due at the steady rate, and at the peak rate used to catch up

--- @include "features/admission/lua/keys.lua"
--- @include "redis/lua/clock.lua"

-- A limit "has headroom" if its concurrency is at least this high and less than half of it is in use. New tasks may
-- then start ahead of those that already wait for the limit. Under smaller limits, tasks start in order.
local HEADROOM_CONCURRENCY = 20
-- If tasks start later than their rate limit allows, the following ones may start slightly faster to make up for it: at
-- PEAK_INTERVAL_RATIO times the normal interval. At most MAX_LATENESS seconds of delay are made up.
local MAX_LATENESS, PEAK_INTERVAL_RATIO = 1, 0.96
-- With `strictRate`, the peak interval is longer than the normal one by this fraction instead. A start may then come
-- early by the same fraction of the rate's window, and n + 1 starts at a rate of n per window still span the window.
local STRICT_SLACK = 0.02

-- `prefix` is that of celeriac's keys. `ignored` is an optional JSON object whose keys are the names of limits to treat
-- as unlimited, because they were removed from the caller's code.
local function open_ledger(prefix, ignored)
  local configs = {}
  for name in pairs(ignored and cjson.decode(ignored) or {}) do configs[name] = {} end
  return {
    prefix = prefix,
    now = tonumber(now),
    -- A limit that allows a start by this time counts as allowing it now. Wait lists are sorted by their next start
    -- time, and those that are ready get times up to a millisecond ahead, to serve them round-robin.
    soon = tonumber(now) + 0.001,
    turns = 0, -- how many of those times have been handed out
    configs = configs, -- by limit name
    counters = {}, -- by limit key
    oldest_unsorted = {}, -- by queue (order.lua)
    unsorted_steps = {}, -- by queue and priority step (order.lua)
    last_items = {}, -- by key of a wait list (sorted-lists.lua)
    has_retained = nil, -- false if no permit is retained (retained-permits.lua)
    new_permits = {}, -- name, permit, ... (permits.lua)
  }
end

-- Reads a limit's config. A corrupt config is treated as unlimited until a worker that declares the limit starts and
-- rewrites it.
local function read_config(ledger, name)
  local is_valid, limit = pcall(cjson.decode, redis.call('HGET', key_limits(ledger.prefix), name) or '{}')
  if not is_valid or type(limit) ~= 'table' then return {} end
  local interval, tolerance, peak_ratio = tonumber(limit.interval), tonumber(limit.tolerance) or 0, PEAK_INTERVAL_RATIO
  if interval and limit.strictRate == true then
    -- A window is at least a second, and at least one interval.
    tolerance, peak_ratio = STRICT_SLACK * math.max(interval, 1), 1 + STRICT_SLACK
  end
  return {
    concurrency = tonumber(limit.concurrency),
    interval = interval,
    tolerance = tolerance,
    peak_ratio = peak_ratio,
  }
end

-- `stored_count` is the value of `running:<limit key>`, if the caller has already read it.
local function counter_of(ledger, limit_key, stored_count)
  if ledger.counters[limit_key] then return ledger.counters[limit_key] end
  local name = string.match(limit_key, '^[^:]*')
  ledger.configs[name] = ledger.configs[name] or read_config(ledger, name)
  local limit = ledger.configs[name]
  -- All fields are listed, because Lua allocates a table again each time that it outgrows its size.
  local counter = {
    limit = limit,
    stored = nil, -- the value of `running:<limit key>`
    in_use = nil, -- that value with this call's changes. Both are set only if the limit has a concurrency
    change = 0,
    is_freed = false,
    has_wait_list = nil, -- this and the next are for wait-lists.lua
    scheduled_in = nil,
  }
  if limit.concurrency then
    counter.stored = tonumber(stored_count or redis.call('GET', key_running(ledger.prefix, limit_key))) or 0
    counter.in_use = counter.stored
  end
  if limit.interval then
    local due, peak = string.match(redis.call('GET', key_rate(ledger.prefix, limit_key)) or '', '^(%S+) (%S+)$')
    counter.due, counter.peak = tonumber(due) or ledger.now, tonumber(peak) or ledger.now
    -- `due`, the time of the next allowed start, is normally at most one interval away. If it is further, the rate was
    -- raised or Redis' clock was set back. Move it to one interval from now, so that tasks do not wait too long.
    if counter.due > ledger.soon + limit.interval then
      counter.due, counter.peak, counter.is_paced = ledger.now + limit.interval, ledger.now, true
    end
  end
  ledger.counters[limit_key] = counter
  return counter
end

-- Reads the counters of up to 7,000 limit keys with one command.
local function read_counters(ledger, limit_keys)
  if #limit_keys == 0 then return end
  local keys = {}
  for i, limit_key in ipairs(limit_keys) do keys[i] = key_running(ledger.prefix, limit_key) end
  for i, count in ipairs(redis.call('MGET', unpack(keys))) do counter_of(ledger, limit_keys[i], count or 0) end
end

-- Returns the earliest time at which this limit lets another task start, or math.huge if its concurrency is used up.
local function opens_at(ledger, limit_key)
  local counter = counter_of(ledger, limit_key)
  local limit = counter.limit
  if counter.in_use and counter.in_use >= limit.concurrency then return math.huge end
  return limit.interval and math.max(counter.due, counter.peak - limit.tolerance) or 0
end

local function is_open(ledger, limit_key) return opens_at(ledger, limit_key) <= ledger.soon end

local function has_headroom(ledger, limit_key)
  local counter = counter_of(ledger, limit_key)
  local concurrency = not counter.limit.interval and counter.limit.concurrency or 0
  return concurrency >= HEADROOM_CONCURRENCY and counter.in_use * 2 < concurrency
end

-- Adds `by` (1 or -1) to the number of tasks that count against a concurrency limit.
local function change_in_use(ledger, limit_key, by)
  local counter = counter_of(ledger, limit_key)
  counter.change, counter.is_freed = counter.change + by, counter.is_freed or by < 0
  if counter.in_use then counter.in_use = math.max(counter.in_use + by, 0) end
end

-- Counts one task start against the rate limit. Returns the state that `undo_start` needs to revert it.
local function count_start(ledger, limit_key)
  local counter = counter_of(ledger, limit_key)
  local due, peak, interval = counter.due, counter.peak, counter.limit.interval
  counter.due = math.max(due, ledger.now - MAX_LATENESS) + interval
  counter.peak = math.max(peak, ledger.now) + interval * counter.limit.peak_ratio
  counter.is_paced = true
  return { due, peak, counter.due }
end

-- Refunds to the rate limit a start that was counted for a task that then did not run. `start` is the result of
-- `count_start`. Does nothing if another task has started since, because the next start could then follow that one too
-- closely.
local function undo_start(ledger, limit_key, start)
  local counter = counter_of(ledger, limit_key)
  local due_before, peak_before, due_after = unpack(start)
  if not counter.due or math.abs(counter.due - due_after) > 0.000002 then return end
  counter.due, counter.peak, counter.is_paced, counter.is_freed = due_before, peak_before, true, true
end

-- Lets the rate limit allow no start for this many seconds. It moves `peak`, because `counter_of` would correct a
-- distant `due`. `due` changes just enough that `undo_start` cannot revert this.
local function postpone_start(ledger, limit_key, seconds)
  local counter = counter_of(ledger, limit_key)
  counter.peak = math.max(counter.peak, ledger.now + seconds + counter.limit.tolerance)
  counter.due, counter.is_paced = counter.due - 0.00001, true
end

-- Writes the changed counters to Redis. Returns the limit keys for which capacity was released.
local function write_counters(ledger)
  local freed, counts, unused = {}, {}, {}
  for limit_key, counter in pairs(ledger.counters) do
    if counter.change ~= 0 then
      local running_key = key_running(ledger.prefix, limit_key)
      local count = (counter.stored or tonumber(redis.call('GET', running_key)) or 0) + counter.change
      if count > 0 then
        counts[#counts + 1], counts[#counts + 2] = running_key, string.format('%d', count)
      else
        unused[#unused + 1] = running_key
      end
    end
    if counter.is_paced then
      local ttl = math.max(math.ceil((math.max(counter.due, counter.peak) - ledger.now + MAX_LATENESS) * 1000), 1)
      local times = string.format('%.6f %.6f', counter.due, counter.peak)
      redis.call('SET', key_rate(ledger.prefix, limit_key), times, 'PX', ttl)
    end
    if counter.is_freed then freed[#freed + 1] = limit_key end
  end
  for first = 1, #counts, 2000 do redis.call('MSET', unpack(counts, first, math.min(first + 1999, #counts))) end
  if #unused > 0 then redis.call('DEL', unpack(unused)) end
  return freed
end
