-- Reads a queue's list by offset from its front, the end at which workers pop. Every pop lowers the offsets of all
-- messages, so a position also has an anchor: a hash of the message before it.

--- @include "broker/places/lua/message-body.lua"

-- The hash leaves out the `expires` header, so that revoking the last task of a page does not invalidate its cursor.
local function anchor_of(text)
  local header = string.find(text, '"expires":', 1, true)
  local rest = header and string.find(text, ',', header, true)
  if rest then text = string.sub(text, 1, header) .. string.sub(text, rest) end
  return string.sub(redis.sha1hex(text), 1, 16)
end

-- Returns up to `max_count` messages from `offset` on, toward the back (`direction` 1) or the front (-1). Returns at
-- least one. Redis walks the list to reach an offset, so reads are longer deep in the list. They are shorter if the
-- message at either end of the range is large.
local function read_from(list_key, length, offset, direction, max_count)
  local function at(distance) return -1 - offset - direction * distance end
  local first = redis.call('LINDEX', list_key, at(0))
  local depth, available = math.min(offset, length - offset), direction == 1 and length - offset or offset + 1
  local count = math.floor(math.min(max_count, available, math.max(8, depth / 100), MAX_BYTES / #first))
  if count > 1 then count = math.floor(math.min(count, MAX_BYTES / #redis.call('LINDEX', list_key, at(count - 1)))) end
  if count <= 1 then return { first } end
  if direction == -1 then return redis.call('LRANGE', list_key, at(0), at(count - 1)) end
  local reversed, messages = redis.call('LRANGE', list_key, at(count - 1), at(0)), {}
  for i = 1, count do messages[i] = reversed[count + 1 - i] end
  return messages
end

-- Finds a position again. Returns its present offset and the message before it, or 0 if that message has left the
-- list. If the call's budget is used up first, returns another offset with which the caller must try again.
local function find_position(list_key, length, offset, anchor)
  offset = math.min(offset, length)
  if offset == 0 then return 0 end
  -- Messages that workers have returned to the front move the anchor toward the back, but usually not far.
  for i, message in ipairs(read_from(list_key, length, offset - 1, 1, 64)) do
    if anchor_of(without_body(message)) == anchor then return offset - 1 + i, message end
  end
  repeat
    for _, message in ipairs(read_from(list_key, length, offset - 1, -1, 500)) do
      if anchor_of(without_body(message)) == anchor then return offset, message end
      offset = offset - 1
    end
  until offset == 0 or is_over_budget()
  return offset
end
