-- A reader of a list has left `count` messages behind it, and `last` was the last of them. Returns how many are behind it now,
-- since workers take messages from the same end meanwhile.
local function still_behind(list_key, count, last)
  if count == 0 or redis.call('LINDEX', list_key, -count) == last then return count end
  -- If `last` is gone, so are the older messages.
  local at = redis.call('LPOS', list_key, last, 'RANK', -1)
  return at and redis.call('LLEN', list_key) - at or 0
end
