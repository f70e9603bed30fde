-- Reports the current usage of limits. Covers the limit keys of the tasks that an instance is running, and those of the
-- first wait lists of its queues.
--
-- KEYS  1 slots:<instance> (its permits)
-- ARGV  1 prefix, 2 maximum number of limit keys, 3... queues
-- Returns { limit key, permits in use, waiting messages, ... }.

--- @include "limits/lua/wait-lists.lua"

local most, ks, waiting = tonumber(ARGV[2]), {}, {}

local function note(k, size)
  if not waiting[k] and #ks < most then ks[#ks + 1], waiting[k] = k, 0 end
  if waiting[k] then waiting[k] = waiting[k] + size end
end

for _, packed in ipairs(redis.call('HVALS', KEYS[1])) do
  for _, k in ipairs(cmsgpack.unpack(packed)) do note(k, 0) end
end
for i = 3, #ARGV do
  for _, name in ipairs(redis.call('ZRANGE', key_lines(prefix, ARGV[i]), 0, most - 1)) do
    note(limit_ahead_of(name) or name, redis.call('LLEN', key_line(prefix, ARGV[i], name)))
  end
end

local reply = {}
for i, k in ipairs(ks) do
  local running = tonumber(redis.call('GET', key_running(prefix, k))) or 0
  reply[i * 3 - 2], reply[i * 3 - 1], reply[i * 3] = k, running, waiting[k]
end
return reply
