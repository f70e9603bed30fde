-- Periodic maintenance of a queue's wait lists (messages that wait for a limit). Renews the messages' scores in
-- `unacked_index`, so that the visibility timeout never restores them. Also rechecks a sample of the lists that are
-- marked as blocked, because a wrongly marked list would stay blocked until the next task with its key arrives.
--
-- KEYS  1 unacked_index, 2 waiting:<queue>, 3 lines:<queue>, 4 backlog:<queue>
-- ARGV  1 prefix, 2 queue, 3 JSON: limits to ignore, 4 '1' if the backlog list may be created
-- Returns { 1 if there is more to do, 1 if a wait list was unblocked }.

--- @include "broker/lua/backlog.lua"
--- @include "broker/lua/fence.lua"
--- @include "features/admission/limits/lua/wait-lists.lua"
--- @include "redis/lua/full-memory.lua"

local index_key, waiting_key, wait_lists_key, backlog_key, queue = KEYS[1], KEYS[2], KEYS[3], KEYS[4], ARGV[2]
local PAGE, MAX_SCAN_LENGTH = 500, 200
allow_when_full(waiting_key)
local ledger = open_ledger(ARGV[1], ARGV[3])

local half_way = string.format('%.6f', ledger.now + AHEAD_SECONDS / 2)
local old = redis.call('ZRANGEBYSCORE', waiting_key, '-inf', half_way, 'WITHSCORES', 'LIMIT', 0, PAGE)
for i = 1, #old, 2 do
  if is_current(index_key, old[i], old[i + 1]) then
    set_owner(index_key, waiting_key, old[i], waiting_score(ledger))
  else
    redis.call('ZREM', waiting_key, old[i])
  end
end

local leaders = {}

-- With `fairBy`, a limit's wait list has one message per `fairBy` value (such as a tenant). That value's other messages
-- wait in the list `overflow`, and one moves up each time the value's message leaves the wait list.
-- Returns true if the wait list has that message. If not, `overflow` is stuck: workers of earlier releases remove the
-- message without moving up the next. Long wait lists are not searched and count as having it.
local function has_leader(overflow, limit_key)
  if not leaders[limit_key] then
    local items = redis.call('LRANGE', key_wait_list(ledger.prefix, queue, limit_key), 0, MAX_SCAN_LENGTH - 1)
    leaders[limit_key] = { is_long = #items == MAX_SCAN_LENGTH }
    for _, packed in ipairs(items) do
      leaders[limit_key][overflow_name(decode_item(packed), limit_key) or ''] = true
    end
  end
  return leaders[limit_key].is_long or leaders[limit_key][overflow]
end

local has_opened = 0
for _, name in ipairs(redis.call('ZRANDMEMBER', wait_lists_key, 100)) do
  local limit_key = parent_limit_of(name)
  if not (limit_key and has_leader(name, limit_key)) and reopen(ledger, queue, { name }) then has_opened = 1 end
end
local is_short = sync_backlog(backlog_key, waiting_key, ARGV[4] == '1')
return { (#old == PAGE * 2 or is_short) and 1 or 0, has_opened }
