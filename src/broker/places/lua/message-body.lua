-- Helpers for scripts that need only the headers of messages, and must stay short however large the messages are.

local MAX_BYTES = 262144
local bytes_read = 0

local function is_over_budget()
  return bytes_read >= MAX_BYTES
end

-- Returns the positions of the quotes around the body of a message or an `unacked` entry, if the body is its first
-- member, as with kombu and celeriac, or follows its position. Otherwise returns 0 and 1, which stand for an empty body
-- before the message.
local function find_body(message)
  local _, opened = string.find(message, '^%[?{"body": ?"')
  if not opened then _, opened = string.find(message, '^%[?{"celeriac_position": %d+, "body": ?"') end
  local closed = opened and string.find(message, '"', opened + 1, true)
  if not closed or string.sub(message, closed - 1, closed - 1) == '\\' then return 0, 1 end
  return opened, closed
end

local function with_body(message, body)
  local opened, closed = find_body(message)
  return string.sub(message, 1, opened) .. body .. string.sub(message, closed)
end

-- Returns the message with an empty body, and counts its size against the call's budget.
local function without_body(message)
  bytes_read = bytes_read + #message
  return with_body(message, '')
end

-- Reverses `without_body`: returns `edited`, which has no body, with the body of `message`.
local function with_body_of(message, edited)
  local opened, closed = find_body(message)
  return with_body(edited, string.sub(message, opened + 1, closed - 1))
end
