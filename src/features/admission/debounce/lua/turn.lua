-- Lets a call that is made after `maxWait` take over the turn of the waiting call. Its message has the same delivery
-- tag, and overwrites the waiting one wherever that is.
--- @include "broker/lua/positions.lua"

-- Returns the value that tells such a message from the others with its tag (TURN_PROPERTY in debounced.ts), or ''.
local function version_of(message) return string.match(message, '"celeriac_debounce_turn": ?"([^"]*)"') or '' end

local function with_position_of(former, message)
  local position = position_of(former)
  return position and with_position(message, position) or message
end

-- Overwrites an entry of `unacked`, and keeps its position. Returns the stored entry.
local function overwrite_entry(unacked_key, field, former, entry)
  local stored = '[' .. with_position_of(string.sub(former, 2), string.sub(entry, 2))
  redis.call('HSET', unacked_key, field, stored)
  return stored
end
