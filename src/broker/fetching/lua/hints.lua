-- Reads values from a message with string searches, because parsing it would more than double Redis' time per task. The
-- results are only hints. They can be missing or wrong for an unusual message.

-- Returns the JSON string that follows the first occurrence of `key`, without unescaping it, and where `key` ends.
-- The search begins at the optional index `from`.
local function string_after(message, key, from)
  local _, at = string.find(message, key, from or 1, true)
  if at then return string.match(message, '^%s*"([^"]*)"', at + 1), at end
end

-- Returns the delivery tag for use as a field of `unacked`, or '' if it is ambiguous, long or not printable ASCII.
--
-- The tag is ambiguous if "delivery_tag" occurs twice, for example in a header. The wrong one could be the tag of
-- another message, and a Python worker that handles that message would overwrite or delete this field.
local function tag_hint(message)
  -- Find `_tag"` first. A search pauses at each occurrence of its first character, and a message has far fewer
  -- underscores than quotes.
  local near = string.find(message, '_tag"', 1, true)
  if not near then return '' end
  local _, at = string.find(message, '"delivery_tag"', math.max(near - #'"delivery', 1), true)
  if not at or string.find(message, '"delivery_tag"', at, true) then return '' end
  return string.match(string.sub(message, at + 1, at + 256), '^%s*:%s*"([#-Z^-~ ![%]]*)"') or ''
end

-- Returns the priority from 0 to 9, or nil if it is ambiguous or not a plain number.
local function priority_hint(message)
  local _, at = string.find(message, '"priority"', 1, true)
  if not at then return 0 end
  if string.find(message, '"priority"', at, true) then return nil end
  local value = string.match(message, '^%s*:%s*(%w+)%s*[,}]', at + 1) or ''
  if value == 'null' then return 0 end
  return string.find(value, '^%d+$') and math.min(tonumber(value), 9)
end
