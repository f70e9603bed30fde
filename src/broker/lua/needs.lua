-- Reads the task that a worker must have to run a message, if a worker has marked it. Mirrors holding/needs.ts.

--- @include "broker/lua/positions.lua"

-- Returns the task's name without unescaping it, or nil.
local function needs_of(message)
  local _, last = string.find(message, POSITION_PATTERN)
  return (string.match(message, '^"celeriac_needs": "([^"]*)", ', (last or 1) + 1))
end

-- Returns the message as its sender wrote it: without a position and without that header.
local function as_sent(message)
  return (string.gsub(without_position(message), '^{"celeriac_needs": "[^"]*", ', '{', 1))
end
