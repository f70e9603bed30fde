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
local PAGE = 500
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

local has_opened = 0
for _, name in ipairs(redis.call('ZRANDMEMBER', wait_lists_key, 100)) do
  -- An overflow list is always marked as blocked, because its messages pass through the limit's wait list.
  if not parent_limit_of(name) and reopen(ledger, queue, { name }) then has_opened = 1 end
end
local is_short = sync_backlog(backlog_key, waiting_key, ARGV[4] == '1')
return { (#old == PAGE * 2 or is_short) and 1 or 0, has_opened }
