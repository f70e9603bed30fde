-- Counts the waiting messages of limit keys. Covers the limit keys of the first wait lists of the given queues.
--
-- KEYS  1 limits
-- ARGV  1 prefix, 2 maximum number of wait lists per queue, 3... queues
-- Returns { limit key, waiting messages, ... }. A limit key is repeated for each of its lists.

--- @include "features/admission/limits/lua/stale-items.lua"
--- @include "features/admission/limits/lua/wait-lists.lua"

local prefix, max_count, reply = ARGV[1], tonumber(ARGV[2]), {}
-- How many more items this call may check for staleness.
local budget = 10000
for i = 3, #ARGV do
  for _, name in ipairs(redis.call('ZRANGE', key_wait_lists(prefix, ARGV[i]), 0, max_count - 1)) do
    local list_key = key_wait_list(prefix, ARGV[i], name)
    local stale, checked = count_stale(list_key, key_waiting(prefix, ARGV[i]), budget)
    budget = budget - checked
    table.insert(reply, parent_limit_of(name) or inherited_limit_of(name) or name)
    table.insert(reply, redis.call('LLEN', list_key) - stale)
  end
end
return reply
