-- Counts the waiting messages of limit keys. Covers the limit keys of the first wait lists of the given queues.
--
-- KEYS  1 limits
-- ARGV  1 prefix, 2 maximum number of wait lists per queue, 3... queues
-- Returns { limit key, waiting messages, ... }. A limit key is repeated for each of its lists.

--- @include "limits/lua/wait-lists.lua"

local prefix, max_count, reply = ARGV[1], tonumber(ARGV[2]), {}
for i = 3, #ARGV do
  for _, name in ipairs(redis.call('ZRANGE', key_wait_lists(prefix, ARGV[i]), 0, max_count - 1)) do
    table.insert(reply, parent_limit_of(name) or name)
    table.insert(reply, redis.call('LLEN', key_wait_list(prefix, ARGV[i], name)))
  end
end
return reply
