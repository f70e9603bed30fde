-- The records in `unsorted:<queue>`. Each stands for a `keepOrder` message whose key no worker has passed to the limits
-- yet. Its score is the message's position, and its member names the worker process that took the message last.
--
-- A record's priority step is in another set, `unsorted-steps:<queue>`. Its members are labels, `<step> <position>`,
-- which all have the score 0 and so are sorted as text. In earlier formats, a record can lack its label, and a label
-- can outlast its record.

--- @include "broker/lua/keys.lua"
--- @include "broker/lua/positions.lua"

local function unsorted_member(instance, field) return instance .. ' ' .. field end

local MAX_STEP = 9

local function step_label(step, position) return step .. ' ' .. position_text(position) end

-- Returns the positions of the first `count` labels of a priority step.
local function labelled_positions(steps_key, step, count)
  local positions = redis.call('ZRANGEBYLEX', steps_key, '(' .. step .. ' ', '(' .. step .. '!', 'LIMIT', 0, count)
  for i, label in ipairs(positions) do positions[i] = tonumber(string.match(label, '%d+$')) end
  return positions
end

local function has_record(unsorted_key, position)
  return redis.call('ZCOUNT', unsorted_key, position_text(position), position_text(position)) > 0
end

local function delete_labels(steps_key, position)
  local labels = {}
  for step = 0, MAX_STEP do labels[step + 1] = step_label(step, position) end
  redis.call('ZREM', steps_key, unpack(labels))
end

-- Returns the field of a record's message in `unacked`, and whether the worker process that took it still holds it.
local function read_unsorted(own, member)
  local instance, field = string.match(member, '^(%S*) (.*)$')
  return field or '', instance and redis.call('ZSCORE', key_held(own, instance), field)
end

-- Deletes the record of a message that no worker holds. An ETA can give a message the position that the clock gives to
-- another, so the record of a held message is kept.
local function delete_unsorted(own, unsorted_key, position)
  for _, member in ipairs(redis.call('ZRANGEBYSCORE', unsorted_key, position_text(position), position_text(position))) do
    local _, is_held = read_unsorted(own, member)
    if not is_held then redis.call('ZREM', unsorted_key, member) end
  end
end
