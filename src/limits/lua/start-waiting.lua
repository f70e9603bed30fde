-- Takes messages from the open wait lists, round-robin, and makes the calling instance their owner.
--
-- KEYS  1 unacked, 2 unacked_index, 3 held:<instance>, 4 member:<instance>, 5 slots:<instance>, 6 slot-owners
-- ARGV  1 prefix, 2 instance, 3 maximum number of messages, 4 total bytes after which no more are taken,
--       5 JSON: the maximum number of messages per task name, or false for a task that the worker will reject,
--       6 JSON: limits to ignore, 7 JSON: backlog keys by queue, 8... queues
-- Returns { seconds until the next wait list opens or nil, { queue number, field, permit name, entry, ... },
--           { queue number, name of a task missing from ARGV 5, ... }, 1 if an open wait list was left to other workers
--           }.
-- The permit name is nil for a message that will not run and has therefore not acquired any limit.

--- @include "broker/lua/backlog.lua"
--- @include "broker/lua/fence.lua"
--- @include "broker/lua/membership.lua"
--- @include "broker/lua/scores.lua"
--- @include "limits/lua/permits.lua"
--- @include "redis/lua/full-memory.lua"

local unacked_key, index_key, held_key, member_key, slots_key, owners_key = unpack(KEYS, 1, 6)
local refusal = refuse_non_member(member_key)
if refusal then return refusal end
allow_when_full(held_key)
redis.call('SADD', owners_key, ARGV[2])

-- Maximum number of items that one call examines in total, and that it skips in a single wait list.
local MOST_LOOKS, MOST_SKIPPED = 1000, 100
local most, max_bytes = tonumber(ARGV[3]), tonumber(ARGV[4])
local wanted, backlogs = cjson.decode(ARGV[5]), cjson.decode(ARGV[7])
ignore_limits(ARGV[6])
local taken, count, bytes, looks, has_left_some = {}, 0, 0, 0, 0
local unknown, is_reported = {}, {}

local function has_budget() return count < most and bytes < max_bytes and looks < MOST_LOOKS end

-- Returns the task name of an item. Items written by earlier releases lack it, so it is then extracted from the raw
-- message. Returns nil if that fails too.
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

-- Handles the item at the front of an open wait list: takes its message, or moves the item to the wait list of another
-- limit that blocks it. Returns true if the message was taken.
local function start_or_move(number, q, k, item, task)
  local field, slot = item[1], false
  local will_run = wanted[task or ''] ~= false and not (item.expires and item.expires < clock)
  local has_place = will_run and resume_place(item)
  local other = will_run and waits_for(item, k, has_place)
  if other then
    make_wait(q, other, item, false, has_place)
    return false
  end
  redis.call('ZREM', key_waiting(prefix, q), field)
  local entry = redis.call('HGET', unacked_key, field)
  if not entry then return false end
  set_owner(index_key, held_key, field, next_score())
  count, bytes = count + 1, bytes + #entry
  if will_run then
    slot = let_start(q, item, now .. ':' .. count)
    if task then wanted[task] = wanted[task] - 1 end
  end
  local n = #taken
  taken[n + 1], taken[n + 2], taken[n + 3], taken[n + 4] = number, field, slot, entry
  return true
end

-- Takes up to `share` messages from one wait list. Returns true if the list is open but has only tasks for other
-- workers. Such a list keeps its position in the round-robin order.
local function serve(number, q, k, share)
  local line_key, waiting_key = key_line(prefix, q, k), key_waiting(prefix, q)
  -- With a concurrency of 1, tasks must run in order. Stop at the first item that this worker cannot take.
  local most_skipped = count_of(k).limit.concurrency == 1 and 1 or MOST_SKIPPED
  local served, skipped = 0, {}
  while opens(k) <= soon and served < share and #skipped < most_skipped and has_budget() do
    local packed = redis.call('LPOP', line_key)
    if not packed then break end
    looks = looks + 1
    local item = cmsgpack.unpack(packed)
    local score = redis.call('ZSCORE', waiting_key, item[1])
    local is_live = is_current(index_key, item[1], score)
    local task = is_live and task_of(item)
    if task and not is_wanted(number, task) then
      table.insert(skipped, 1, packed)
    else
      local behind = behind_name(item, k)
      if behind then move_up(q, k, behind) end
      if is_live then
        served = served + (start_or_move(number, q, k, item, task) and 1 or 0)
      elseif score then
        redis.call('ZREM', waiting_key, item[1])
      end
    end
  end
  call_in_batches('LPUSH', line_key, skipped)
  if #skipped > 0 and served == 0 and opens(k) <= soon then return true end
  if redis.call('EXISTS', line_key) == 1 then
    redis.call('ZADD', key_lines(prefix, q), line_score((opens(k))), k)
  else
    remove_line(q, k)
  end
  return false
end

-- Takes messages from the open wait lists of one queue. Returns the number of open lists that were left for other
-- workers.
local function serve_queue(number, q)
  local lines_key, passed = key_lines(prefix, q), 0
  while has_budget() do
    local page = math.min(most - count, 100)
    local open = redis.call('ZRANGEBYSCORE', lines_key, '-inf', string.format('%.6f', soon), 'LIMIT', passed, page)
    if #open == 0 then break end
    for _, k in ipairs(open) do
      if not has_budget() then break end
      looks = looks + 1
      local limit_ahead = limit_ahead_of(k)
      if limit_ahead then
        -- This is an overflow list, which is normally closed. maintain-wait-lists.lua or a worker of an earlier release
        -- has opened it, so close it again and promote its next item.
        redis.call('ZADD', lines_key, '+inf', k)
        move_up(q, limit_ahead, k)
      elseif serve(number, q, k, #open == 1 and most - count or 1) then
        passed, has_left_some = passed + 1, 1
      end
    end
  end
  return passed
end

local nearest
for number = 1, #ARGV - 7 do
  local q = ARGV[7 + number]
  local passed = serve_queue(number, q)
  local first = redis.call('ZRANGE', key_lines(prefix, q), passed, passed, 'WITHSCORES')[2]
  if first and first ~= 'inf' then nearest = math.min(nearest or math.huge, tonumber(first) - clock) end
  if backlogs[q] then show_backlog(backlogs[q], key_waiting(prefix, q), true) end
end
commit()
write_slots(slots_key)
return { nearest and string.format('%.6f', nearest) or false, taken, unknown, has_left_some }
