-- Hands messages that waited for a limit to the calling worker process. Serves the open wait lists (those whose limit
-- allows a start now) round-robin. First releases the permits of the worker's finished tasks, so that they are handed on
-- in the same call.
--
-- KEYS  1 unacked, 2 unacked_index, 3 held:<instance>, 4 member:<instance>, 5 slots:<instance>, 6 slot-owners
-- ARGV  1 prefix, 2 JSON: limits to ignore, 3 JSON: the worker (StartingWorker in scripts.ts), 4... queues
-- Returns { seconds until the next wait list opens or nil, { queue number, field, task, permit name, `unacked` value,
--           ... }, { queue number, name of a task that the worker did not list, ... }, { task in a token list, ... },
--           1 if an open list was left to other workers, { number of a queue that an unsorted message stalls, ... },
--           { queue in which the releases have unblocked a wait list that this call has not served, ... },
--           1 if messages are still waiting }.
-- The permit name is nil for a message that will not run and therefore does not count against any limit.

--- @include "broker/lua/backlog.lua"
--- @include "broker/lua/fence.lua"
--- @include "broker/lua/membership.lua"
--- @include "broker/lua/scores.lua"
--- @include "features/admission/limits/lua/releasing.lua"
--- @include "redis/lua/full-memory.lua"

local unacked_key, index_key, held_key, member_key, permits_key, owners_key = unpack(KEYS, 1, 6)
local refusal = refuse_non_member(member_key)
if refusal then return refusal end
local ledger, worker = open_ledger(ARGV[1], ARGV[2]), cjson.decode(ARGV[3])
allow_when_full(held_key)
redis.call('SADD', owners_key, worker.instance)

-- Bounds on the work of one script call: how many waiting messages it examines in total, and how many it skips in one
-- list because the calling worker cannot take their task.
local MAX_EXAMINED, MAX_SKIPPED = 1000, 100
local taken, count, bytes, examined, has_left_some = {}, 0, 0, 0, 0
local unknown, for_token, is_reported, stalled = {}, {}, {}, {}

-- The writes for the lists of one page are collected, because a command costs Redis more than its arguments.
local page

local function new_page() return { left = {}, has_left = {}, held = {}, scheduled = {} } end

local function write_page(queue)
  call_in_chunks('ZREM', key_waiting(ledger.prefix, queue), page.left)
  call_in_chunks('ZADD', held_key, page.held)
  call_in_chunks('ZADD', index_key, page.held)
  call_in_chunks('ZADD', key_wait_lists(ledger.prefix, queue), page.scheduled)
end

local function leave_waiting(field) page.left[#page.left + 1], page.has_left[field] = field, true end

local function has_budget() return count < worker.maxCount and bytes < worker.maxBytes and examined < MAX_EXAMINED end

-- Returns the task name of a waiting message. The first form of a wait list's item lacks the name, so it is
-- then extracted from the message's JSON in `unacked`. Returns nil if that fails too.
local function task_of(item)
  return item.task or string.match(redis.call('HGET', unacked_key, item.field) or '', '"task":%s*"([^"\\]*)"')
end

local function is_unknown(number, task)
  if worker.tasks[task] then return false end
  if not is_reported[task] then unknown[#unknown + 1], unknown[#unknown + 2], is_reported[task] = number, task, true end
  return true
end

-- Makes the worker poll again when it has a token for the task. Returns true.
local function report_waiting(task)
  if not is_reported[task] then for_token[#for_token + 1], is_reported[task] = task, true end
  return true
end

local function lacks_token(task) return worker.tokens[task] == 0 and report_waiting(task) end

-- A call moves only one message of a task from its token list to a limit that blocks it. Otherwise a long list would
-- go back and forth whenever the task has either a token or a permit.
local has_moved = {}

local function stays_in_token_list(task) return lacks_token(task) or (has_moved[task] and report_waiting(task)) end

-- Handles the first item of a wait list whose limit allows a start. Gives its message to the calling worker or, if
-- something else blocks it, moves it to the wait list for that. Returns true if the worker got the message.
local function start_or_move(number, queue, limit_key, item)
  local task, permit_name = item.task or '', false
  local will_run = worker.tasks[task] ~= 'rejects' and not (item.expires and item.expires < ledger.now)
  if will_run then
    local other = blocking_limit(ledger, queue, item, limit_key, reclaim_permit(ledger, item, item.id) ~= nil)
      or (lacks_token(task) and token_list_of(task))
    if other then
      has_moved[task] = has_moved[task] or is_token_list(limit_key)
      make_wait(ledger, queue, other, item, false)
      return false
    end
    worker.tokens[task] = worker.tokens[task] and worker.tokens[task] - 1
  end
  leave_waiting(item.field)
  local entry = redis.call('HGET', unacked_key, item.field)
  if not entry then return false end
  page.held[#page.held + 1], page.held[#page.held + 2] = next_score(), item.field
  count, bytes = count + 1, bytes + #entry
  if will_run then permit_name = acquire_permit(ledger, queue, item, now .. ':' .. count) end
  local n = #taken
  taken[n + 1], taken[n + 2], taken[n + 3], taken[n + 4], taken[n + 5] = number, item.field, task, permit_name, entry
  return true
end

-- Returns what to do with the first item of an open wait list: 'drop', 'hold' (for an unsorted message), 'skip' or 'serve'.
local function action_for(number, queue, limit_key, item)
  if page.has_left[item.field] or not owns(index_key, key_waiting(ledger.prefix, queue), item.field) then return 'drop' end
  if item.ordered == limit_key and is_behind_unsorted(ledger, queue, item) then return 'hold' end
  item.task = task_of(item)
  if item.task and (is_unknown(number, item.task) or (is_token_list(limit_key) and stays_in_token_list(item.task))) then
    return 'skip'
  end
  return 'serve'
end

-- Takes up to `share` messages from one wait list. Returns true if the limit allows a start, but the list has only
-- tasks that this worker cannot take. Such a list keeps its position in the round-robin order.
local function serve(number, queue, limit_key, share)
  local list_key = key_wait_list(ledger.prefix, queue, limit_key)
  -- Messages whose task this worker cannot take now are normally skipped, to reach those behind them. That is pointless
  -- in a token list, which has only one task. With a concurrency of 1 it is wrong, because tasks must run in order.
  local is_strict = is_token_list(limit_key) or counter_of(ledger, limit_key).limit.concurrency == 1
  local served, skipped, held = 0, {}, nil
  while is_open(ledger, limit_key) and served < share and #skipped < MAX_SKIPPED and has_budget() do
    local packed = redis.call('LPOP', list_key)
    if not packed then break end
    examined = examined + 1
    local item = decode_item(packed)
    local action = action_for(number, queue, limit_key, item)
    if action == 'hold' or action == 'skip' then
      table.insert(skipped, 1, packed)
      if action == 'hold' then held = held or item elseif is_strict then break end
      -- Items of other priorities may pass one that is held up for long. The later ones of its own are held up too.
      if action == 'hold' and not (item.step and is_stalled(ledger, queue, item)) then break end
    else
      local overflow = overflow_name(item, limit_key)
      if overflow then promote(ledger, queue, limit_key, overflow) end
      if action == 'drop' then
        leave_waiting(item.field)
      elseif start_or_move(number, queue, limit_key, item) then
        served = served + 1
      end
    end
  end
  call_in_chunks('LPUSH', list_key, skipped)
  if held and served == 0 then
    add_scheduled(ledger, page.scheduled, limit_key, recheck_at(ledger, queue, held))
    if stalled[#stalled] ~= number and is_stalled(ledger, queue, held) then stalled[#stalled + 1] = number end
  elseif #skipped > 0 and served == 0 and is_open(ledger, limit_key) then
    return true
  elseif redis.call('EXISTS', list_key) == 1 then
    add_scheduled(ledger, page.scheduled, limit_key, opens_at(ledger, limit_key))
  else
    remove_wait_list(ledger, queue, limit_key)
  end
  return false
end

-- Takes messages from those wait lists of a queue whose limit allows a start. Returns how many of these lists were left
-- to other workers, because this worker cannot take their tasks.
local function serve_queue(number, queue)
  local wait_lists_key, passed = key_wait_lists(ledger.prefix, queue), 0
  while has_budget() do
    local size, soon = math.min(worker.maxCount - count, 100), string.format('%.6f', ledger.soon)
    local open = redis.call('ZRANGEBYSCORE', wait_lists_key, '-inf', soon, 'LIMIT', passed, size)
    if #open == 0 then break end
    page = new_page()
    read_counters(ledger, open)
    for _, limit_key in ipairs(open) do
      if not has_budget() then break end
      examined = examined + 1
      local parent_limit = parent_limit_of(limit_key)
      if parent_limit then
        -- This name is not a limit's wait list but an overflow list, which holds the further messages of one `fairBy`
        -- value (see wait-lists.lua). They must pass through the limit's wait list, so its score is normally +inf
        -- (never ready). Before format 16, a list that looked stuck got a lower one. Restore it,
        -- and move the first message to the limit's wait list.
        redis.call('ZADD', wait_lists_key, '+inf', limit_key)
        promote(ledger, queue, parent_limit, limit_key)
      elseif serve(number, queue, limit_key, #open == 1 and worker.maxCount - count or 1) then
        passed, has_left_some = passed + 1, 1
      end
    end
    write_page(queue)
  end
  return passed
end

local FINISHED = { has_run = true, comes_again = false }

-- Releases the permits of the finished tasks, and returns the unblocked queues that the caller must see to. If a message
-- of another worker's queue waits for one of these permits, the call takes nothing. That worker would otherwise never
-- find the permit free.
local function release_finished()
  local releases, is_served = open_ledger(ledger.prefix), {}
  local opened, freed = release_permits(releases, permits_key, worker.finished, function() return FINISHED end)
  ledger.turns = releases.turns
  for i = 4, #ARGV do is_served[ARGV[i]] = true end
  for queue in pairs(freed) do
    if not is_served[queue] then
      worker.maxCount = 0
      return opened
    end
  end
  return {}
end

local unserved = worker.finished and release_finished() or {}
local nearest, has_waiters = nil, 0
for number = 1, #ARGV - 3 do
  local queue = ARGV[3 + number]
  local passed = serve_queue(number, queue)
  local first = redis.call('ZRANGE', key_wait_lists(ledger.prefix, queue), passed, passed, 'WITHSCORES')[2]
  if first then has_waiters = 1 end
  if first and first ~= 'inf' then nearest = math.min(nearest or math.huge, tonumber(first) - ledger.now) end
  if worker.backlogs[queue] then sync_backlog(worker.backlogs[queue], key_waiting(ledger.prefix, queue), true) end
end
commit(ledger)
write_permits(ledger, permits_key)
local seconds = nearest and string.format('%.6f', nearest) or false
return { seconds, taken, unknown, for_token, has_left_some, stalled, unserved, has_waiters }
