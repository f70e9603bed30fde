-- Reads and writes the position of a message: the time, in microseconds, at which it first left its list. With
-- `keepOrder`, a later ETA is the position instead. The position is the first member of the envelope, so it stays with
-- the message wherever that is moved, and needs no JSON parser. Mirrors holding/position.ts.

local POSITION_PATTERN = '^{"celeriac_position": (' .. string.rep('%d', 16) .. '), '

local function position_text(position) return string.format('%.0f', position) end

-- Returns the position of a message, or nil.
local function position_of(message)
  return tonumber((string.match(message, POSITION_PATTERN)) or '')
end

-- Returns the message without its position.
local function without_position(message)
  local _, last = string.find(message, POSITION_PATTERN)
  return last and '{' .. string.sub(message, last + 1) or message
end

local function with_position(message, position)
  return '{"celeriac_position": ' .. position_text(position) .. ', ' .. string.sub(without_position(message), 2)
end
