-- Deletes the records of unsorted messages that no worker will sort, because they would hold up the queue's ordered
-- tasks forever. A record is valid while the worker that wrote it holds the message, dead or alive, and while the
-- message is back at the front of a list. Otherwise the message was purged, or taken by a worker that keeps no order.
--
-- KEYS  1 unsorted:<queue>, 2... the queue's lists
-- ARGV  1 the prefix of celeriac's keys
-- Returns the number of records deleted.

--- @include "broker/lua/keys.lua"
--- @include "broker/lua/positions.lua"

-- A recovery returns up to a worker's whole prefetch to the front, so that is how deep a list is searched.
local MAX_RECORDS, MAX_DEPTH, MAX_BYTES, PAGE = 1000, 10000, 67108864, 20
local unsorted_key, own = KEYS[1], ARGV[1]

local missing, count = {}, 0
local records = redis.call('ZRANGE', unsorted_key, 0, MAX_RECORDS - 1, 'WITHSCORES')
for i = 1, #records, 2 do
  local instance, field = string.match(records[i], '^(%S*) (.*)$')
  if not (instance and redis.call('ZSCORE', key_held(own, instance), field)) then
    missing[tonumber(records[i + 1])], count = records[i], count + 1
  end
end

for i = 2, #KEYS do
  local depth, bytes = 0, 0
  while count > 0 and depth < MAX_DEPTH and bytes < MAX_BYTES do
    local page = redis.pcall('LRANGE', KEYS[i], -depth - PAGE, -depth - 1)
    for _, message in ipairs(page) do
      local position = position_of(message)
      if position and missing[position] then missing[position], count = nil, count - 1 end
      bytes = bytes + #message
    end
    depth = #page == PAGE and depth + PAGE or MAX_DEPTH
  end
end

for _, member in pairs(missing) do redis.call('ZREM', unsorted_key, member) end
return count
