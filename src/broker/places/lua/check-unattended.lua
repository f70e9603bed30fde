-- Decides whether the caller may serve the parked messages of a queue in place of its workers. It removes the marks of a
-- queue that has neither.
--
-- KEYS  1 consumers, 2 parked:<queue>, 3 layouts, 4 unattended, 5 unacked_index
-- ARGV  1 the queue, 2 the caller's layout
-- Returns 1 if the queue has parked messages in the caller's layout, and no live celeriac worker. Otherwise 0.

--- @include "redis/lua/clock.lua"
--- @include "broker/lua/membership.lua"

local consumers_key, parked_key, layouts_key, unattended_key, index_key = unpack(KEYS)
local queue = ARGV[1]

if #with_lease(consumers_key, now_seconds) > 0 then return 0 end
if redis.call('EXISTS', parked_key) == 0 then
  redis.call('HDEL', layouts_key, queue)
  redis.call('SREM', unattended_key, queue)
  return 0
end
local layout = redis.call('HGET', layouts_key, queue)
if layout then return layout == ARGV[2] and 1 or 0 end
-- Format 8 has no layout. A caller with another `unacked` would take the messages for gone, and drop them from the set.
for _, score in ipairs(redis.call('ZMSCORE', index_key, unpack(redis.call('ZRANGE', parked_key, -100, -1)))) do
  if score then return 1 end
end
return 0
