-- Resizes `backlog:<queue>`, a list of empty strings, to the size of `waiting:<queue>`. Flower, exporters and
-- autoscalers measure queues with LLEN, so they would otherwise miss messages that have left the queue to wait for a
-- limit. Every script that changes `waiting` calls this function, so a crash cannot leave the two out of sync.
--
-- Creates the list only if `may_create` is true. Errors on the list are ignored, because it is only a gauge. One call
-- adds at most 5,000 items. Returns true if the list is still too short.
local function sync_backlog(backlog_key, waiting_key, may_create)
  local max_count = 5000
  local shown = redis.pcall('LLEN', backlog_key)
  if type(shown) ~= 'number' or (shown == 0 and not may_create) then return false end
  local missing = redis.call('ZCARD', waiting_key) - shown
  if missing < 0 then redis.call('LTRIM', backlog_key, 0, missing - 1) end
  if missing <= 0 then return false end
  local items = {}
  for i = 1, math.min(missing, max_count) do items[i] = '' end
  return type(redis.pcall('RPUSH', backlog_key, unpack(items))) == 'number' and missing > max_count
end
