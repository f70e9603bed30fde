-- Deletes the records of unsorted messages that no worker will sort, because they would hold up the queue's ordered
-- tasks forever. A record is valid while the worker that wrote it holds the message, dead or alive, while the message is
-- parked until its position, and while it is back at the front of a list. Otherwise the message was purged or revoked,
-- or taken by a worker that keeps no order.
--
-- KEYS  1 unsorted:<queue>, 2 parked:<queue>, 3 unsorted-steps:<queue>, 4... the queue's lists
-- ARGV  1 the prefix of celeriac's keys, 2 by how many microseconds a due time may exceed the position
-- Returns the number of records deleted, plus that of labels whose record was gone.

--- @include "broker/lua/unsorted.lua"

-- A recovery returns up to a worker's whole prefetch to the front, so that is how deep a list is searched.
local MAX_RECORDS, MAX_DEPTH, MAX_BYTES, PAGE = 1000, 10000, 67108864, 20
local MAX_LABELS = 100
local unsorted_key, parked_key, steps_key, own, tolerance = KEYS[1], KEYS[2], KEYS[3], ARGV[1], tonumber(ARGV[2])

local function is_parked_until(field, position)
  local due = redis.call('ZSCORE', parked_key, field)
  return due and due * 1000000 <= position + tolerance
end

local missing, count = {}, 0
local records = redis.call('ZRANGE', unsorted_key, 0, MAX_RECORDS - 1, 'WITHSCORES')
for i = 1, #records, 2 do
  local position, field, is_held = tonumber(records[i + 1]), read_unsorted(own, records[i])
  if not (is_held or missing[position] or is_parked_until(field, position)) then
    missing[position], count = records[i], count + 1
  end
end

for i = 4, #KEYS do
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

for position, member in pairs(missing) do
  redis.call('ZREM', unsorted_key, member)
  delete_labels(steps_key, position)
end

if redis.call('EXISTS', steps_key) == 0 then return count end
for step = 0, MAX_STEP do
  for _, position in ipairs(labelled_positions(steps_key, step, MAX_LABELS)) do
    if not has_record(unsorted_key, position) then count = count + redis.call('ZREM', steps_key, step_label(step, position)) end
  end
end
return count
