-- Hands messages that waited for a limit to the calling worker process (`instance`). Serves the open wait lists (those
-- whose limit allows a start now) round-robin.
--
-- KEYS  1 unacked, 2 unacked_index, 3 held:<instance>, 4 member:<instance>, 5 slots:<instance>, 6 slot-owners
-- ARGV  1 prefix, 2 instance, 3 maximum number of messages, 4 total bytes after which no more are taken,
--       5 JSON: the maximum number of messages per task name, or false for a task that the worker will reject,
--       6 JSON: limits to ignore, 7 JSON: backlog keys by queue, 8... queues
-- Returns { seconds until the next wait list opens or nil, { queue number, field, permit name, `unacked` value, ... },
--           { queue number, name of a task missing from ARGV 5, ... }, 1 if an open list was left to other workers }.
-- The permit name is nil for a message that will not run and therefore does not count against any limit.

--- @include "broker/lua/backlog.lua"
--- @include "broker/lua/fence.lua"
--- @include "broker/lua/membership.lua"
--- @include "broker/lua/scores.lua"
--- @include "limits/lua/permits.lua"
--- @include "redis/lua/full-memory.lua"

local unacked_key, index_key, held_key, member_key, permits_key, owners_key = unpack(KEYS, 1, 6)
local refusal = refuse_non_member(member_key)
if refusal then return refusal end
allow_when_full(held_key)
redis.call('SADD', owners_key, ARGV[2])

-- Bounds on the work of one script call: how many waiting messages it examines in total, and how many it skips in one
-- list because the calling worker cannot take their task.
local MAX_EXAMINED, MAX_SKIPPED = 1000, 100
local max_count, max_bytes = tonumber(ARGV[3]), tonumber(ARGV[4])
local wanted, backlogs = cjson.decode(ARGV[5]), cjson.decode(ARGV[7])
ignore_limits(ARGV[6])
local taken, count, bytes, examined, has_left_some = {}, 0, 0, 0, 0
local unknown, is_reported = {}, {}

local function has_budget() return count < max_count and bytes < max_bytes and examined < MAX_EXAMINED end

-- Returns the task name of a waiting message. Earlier releases did not store the name in the wait list's item, so it is
-- then extracted from the message's JSON in `unacked`. Returns nil if that fails too.
local function task_of(item)
  return item.task or string.match(redis.call('HGET', unacked_key, item[1]) or '', '"task":%s*"([^"\\]*)"')
end

local function is_wanted(number, task)
  local left = wanted[task]
  if left == nil and not is_reported[task] then
    unknown[#unknown + 1], unknown[#unknown + 2], is_reported[task] = number, task, true
  end
  return left == false or (left ~= nil and left > 0)
end

-- Handles the first item of a wait list whose limit allows a start. Gives its message to the calling worker or, if
-- another limit blocks it, moves it to that limit's wait list. Returns true if the worker got the message.
local function start_or_move(number, queue, limit_key, item, task)
  local field, permit_name = item[1], false
  local will_run = wanted[task or ''] ~= false and not (item.expires and item.expires < clock)
  local has_retained = will_run and reclaim_permit(item)
  local other = will_run and blocking_limit(item, limit_key, has_retained)
  if other then
    make_wait(queue, other, item, false, has_retained)
    return false
  end
  redis.call('ZREM', key_waiting(prefix, queue), field)
  local entry = redis.call('HGET', unacked_key, field)
  if not entry then return false end
  set_owner(index_key, held_key, field, next_score())
  count, bytes = count + 1, bytes + #entry
  if will_run then
    permit_name = acquire_permit(queue, item, now .. ':' .. count)
    if task then wanted[task] = wanted[task] - 1 end
  end
  local n = #taken
  taken[n + 1], taken[n + 2], taken[n + 3], taken[n + 4] = number, field, permit_name, entry
  return true
end

-- Takes up to `share` messages from one wait list. Returns true if the limit allows a start, but the list has only
-- tasks that this worker cannot take. Such a list keeps its position in the round-robin order.
local function serve(number, queue, limit_key, share)
  local list_key, waiting_key = key_wait_list(prefix, queue, limit_key), key_waiting(prefix, queue)
  -- Messages whose task this worker cannot take now are normally skipped, to reach those behind them. With a
  -- concurrency of 1, tasks must run in order, so stop at the first such message instead.
  local max_skipped = count_of(limit_key).limit.concurrency == 1 and 1 or MAX_SKIPPED
  local served, skipped = 0, {}
  while opens_at(limit_key) <= soon and served < share and #skipped < max_skipped and has_budget() do
    local packed = redis.call('LPOP', list_key)
    if not packed then break end
    examined = examined + 1
    local item = cmsgpack.unpack(packed)
    local score = redis.call('ZSCORE', waiting_key, item[1])
    local is_live = is_current(index_key, item[1], score)
    local task = is_live and task_of(item)
    if task and not is_wanted(number, task) then
      table.insert(skipped, 1, packed)
    else
      local overflow = overflow_name(item, limit_key)
      if overflow then promote(queue, limit_key, overflow) end
      if is_live then
        served = served + (start_or_move(number, queue, limit_key, item, task) and 1 or 0)
      elseif score then
        redis.call('ZREM', waiting_key, item[1])
      end
    end
  end
  call_in_batches('LPUSH', list_key, skipped)
  if #skipped > 0 and served == 0 and opens_at(limit_key) <= soon then return true end
  if redis.call('EXISTS', list_key) == 1 then
    redis.call('ZADD', key_wait_lists(prefix, queue), wait_list_score((opens_at(limit_key))), limit_key)
  else
    remove_wait_list(queue, limit_key)
  end
  return false
end

-- Takes messages from those wait lists of a queue whose limit allows a start. Returns how many of these lists were left
-- to other workers, because this worker cannot take their tasks.
local function serve_queue(number, queue)
  local wait_lists_key, passed = key_wait_lists(prefix, queue), 0
  while has_budget() do
    local page = math.min(max_count - count, 100)
    local open = redis.call('ZRANGEBYSCORE', wait_lists_key, '-inf', string.format('%.6f', soon), 'LIMIT', passed, page)
    if #open == 0 then break end
    for _, limit_key in ipairs(open) do
      if not has_budget() then break end
      examined = examined + 1
      local parent_limit = parent_limit_of(limit_key)
      if parent_limit then
        -- This name is not a limit's wait list but an overflow list, which holds the further messages of one `fairBy`
        -- value (see wait-lists.lua). They must pass through the limit's wait list, so its score is normally +inf
        -- (never ready). maintain-wait-lists.lua or a worker of an earlier release has lowered the score. Restore it,
        -- and move the first message to the limit's wait list.
        redis.call('ZADD', wait_lists_key, '+inf', limit_key)
        promote(queue, parent_limit, limit_key)
      elseif serve(number, queue, limit_key, #open == 1 and max_count - count or 1) then
        passed, has_left_some = passed + 1, 1
      end
    end
  end
  return passed
end

local nearest
for number = 1, #ARGV - 7 do
  local queue = ARGV[7 + number]
  local passed = serve_queue(number, queue)
  local first = redis.call('ZRANGE', key_wait_lists(prefix, queue), passed, passed, 'WITHSCORES')[2]
  if first and first ~= 'inf' then nearest = math.min(nearest or math.huge, tonumber(first) - clock) end
  if backlogs[queue] then sync_backlog(backlogs[queue], key_waiting(prefix, queue), true) end
end
commit()
write_permits(permits_key)
return { nearest and string.format('%.6f', nearest) or false, taken, unknown, has_left_some }
