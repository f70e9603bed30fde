-- Reads the next page of a list, oldest message first, without removing anything.
--
-- KEYS  1 the list
-- ARGV  1 offset (number of messages already read that are still in the list), 2 the last of those messages,
--       3 maximum number of messages, 4 byte count at which reading stops
-- Returns { the offset, corrected for messages that workers have popped since, { message, ... } }.

--- @include "broker/admin/lua/count-remaining.lua"

local behind = count_remaining(KEYS[1], tonumber(ARGV[1]), ARGV[2])
local count, max_bytes = tonumber(ARGV[3]), tonumber(ARGV[4])
local messages, bytes, step = {}, 0, 1
while step > 0 and bytes < max_bytes do
  local newest = -behind - #messages - step
  local part = redis.call('LRANGE', KEYS[1], newest, newest + step - 1)
  for i = #part, 1, -1 do
    messages[#messages + 1] = part[i]
    bytes = bytes + #part[i]
  end
  if #part < step then break end
  step = math.min(step * 2, count - #messages)
end
return { behind, messages }
