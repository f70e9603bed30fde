-- The records in `unsorted:<queue>`. Each stands for a `keepOrder` message whose key no worker has passed to the limits
-- yet. Its score is the message's position, and its member names the worker process that took the message last.

--- @include "broker/lua/keys.lua"
--- @include "broker/lua/positions.lua"

local function unsorted_member(instance, field) return instance .. ' ' .. field end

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
