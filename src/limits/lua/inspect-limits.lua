-- Reports the current usage of limits. Covers the limit keys of the tasks that an instance is running, and those of the
-- first wait lists of its queues.
--
-- KEYS  1 slots:<instance> (its permits)
-- ARGV  1 prefix, 2 maximum number of limit keys, 3... queues
-- Returns { limit key, permits in use, waiting messages, ... }.

--- @include "limits/lua/wait-lists.lua"

local max_count, limit_keys, waiting = tonumber(ARGV[2]), {}, {}

local function add_waiting(limit_key, size)
  if not waiting[limit_key] and #limit_keys < max_count then
    limit_keys[#limit_keys + 1], waiting[limit_key] = limit_key, 0
  end
  if waiting[limit_key] then waiting[limit_key] = waiting[limit_key] + size end
end

for _, packed in ipairs(redis.call('HVALS', KEYS[1])) do
  for _, limit_key in ipairs(cmsgpack.unpack(packed)) do add_waiting(limit_key, 0) end
end
for i = 3, #ARGV do
  for _, name in ipairs(redis.call('ZRANGE', key_wait_lists(prefix, ARGV[i]), 0, max_count - 1)) do
    add_waiting(parent_limit_of(name) or name, redis.call('LLEN', key_wait_list(prefix, ARGV[i], name)))
  end
end

local reply = {}
for i, limit_key in ipairs(limit_keys) do
  local running = tonumber(redis.call('GET', key_running(prefix, limit_key))) or 0
  reply[i * 3 - 2], reply[i * 3 - 1], reply[i * 3] = limit_key, running, waiting[limit_key]
end
return reply
