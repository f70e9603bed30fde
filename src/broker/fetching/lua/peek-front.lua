-- Describes the next messages of a queue, without taking them.
--
-- KEYS  the queue's lists, highest priority first    ARGV  1 maximum number of messages, 2 byte count at which to stop
-- Returns { task name or '', whether the ETA is in the future, whether the message has a position, ... }, oldest first.

--- @include "broker/fetching/lua/future-eta.lua"
--- @include "broker/fetching/lua/hints.lua"
--- @include "broker/lua/positions.lua"

local rows, count_left, bytes_left = {}, tonumber(ARGV[1]), tonumber(ARGV[2])
for _, list_key in ipairs(KEYS) do
  for depth = 1, count_left do
    local message = bytes_left > 0 and redis.pcall('LINDEX', list_key, -depth)
    if type(message) ~= 'string' then break end
    local n = #rows
    rows[n + 1] = string_after(message, '"task":') or ''
    rows[n + 2], rows[n + 3] = future_eta(message) and 1 or 0, position_of(message) and 1 or 0
    count_left, bytes_left = count_left - 1, bytes_left - #message
  end
end
return rows
