-- Counts the messages in one page of a list whose ETA has not come.
--
-- KEYS  1 list    ARGV  1 the page's distance from the front, 2 its maximum size, 3 'due' to stop at a message that is due
-- Returns { the number of messages read, the number of early ones, the message at which it has stopped }.

--- @include "broker/fetching/lua/future-eta.lua"

local from, size = tonumber(ARGV[1]), tonumber(ARGV[2])
local read, early, bytes = 0, 0, 0
while read < size and bytes < 2097152 do
  -- Each read is about as large as all earlier ones together, so that large messages end the page before many are loaded.
  local messages = redis.call('LRANGE', KEYS[1], -1 - from - math.min(2 * read, size - 1), -1 - from - read)
  if #messages == 0 then break end
  for i = #messages, 1, -1 do
    read, bytes = read + 1, bytes + #messages[i]
    if future_eta(messages[i]) then
      early = early + 1
    elseif ARGV[3] == 'due' then
      return { read, early, messages[i] }
    end
  end
end
return { read, early, false }
