-- Recomputes the offset of a client that pages through a list while workers pop from the same end. The client has read
-- past `count` messages, and `last` was the last of them. Returns how many of those messages are still in the list.
local function count_remaining(list_key, count, last)
  if count == 0 or redis.call('LINDEX', list_key, -count) == last then return count end
  -- `last` has moved, so search for it. The messages from there to the end that workers pop from are the ones already
  -- read. If `last` is gone, workers have popped it and everything older, so none remain.
  local at = redis.call('LPOS', list_key, last, 'RANK', -1)
  return at and redis.call('LLEN', list_key) - at or 0
end
