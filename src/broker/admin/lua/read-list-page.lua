-- Reads the next page of a list, from the oldest message to the newest, and takes nothing.
--
-- KEYS  1 the list
-- ARGV  1 how many messages the reader left behind, 2 the last of them, 3 most messages, 4 bytes after which no more are read
-- Returns { how many are behind the reader now, { message, ... } }.

--- @include "broker/admin/lua/count-remaining.lua"

local behind = still_behind(KEYS[1], tonumber(ARGV[1]), ARGV[2])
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
