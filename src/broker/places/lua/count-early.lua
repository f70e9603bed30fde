-- Counts the messages in one page of a list whose ETA has not come.
--
-- KEYS  1 list    ARGV  1 the index at which the page starts, 2 its maximum size
-- Returns { the number of messages read, the number of early ones }.

--- @include "broker/fetching/lua/future-eta.lua"

local from, size = tonumber(ARGV[1]), tonumber(ARGV[2])
local read, early, bytes = 0, 0, 0
while read < size and bytes < 2097152 do
  -- Each read is about as large as all earlier ones together, so that large messages end the page before many are loaded.
  local messages = redis.call('LRANGE', KEYS[1], from + read, from + math.min(2 * read, size - 1))
  if #messages == 0 then break end
  for _, message in ipairs(messages) do
    read, bytes = read + 1, bytes + #message
    if future_eta(message) then early = early + 1 end
  end
end
return { read, early }
