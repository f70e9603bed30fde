-- Reads the depth of a queue, and counts the messages that have arrived in each of its lists since an earlier call.
-- Senders push to the left, so that count is the index of the message that was the newest then (the marker).
-- KEYS: the queue's messages that wait for a limit, then its lists
-- ARGV: maximum messages to compare, maximum bytes to compare, maximum size of a marker,
--   then the marker of each list, or ''
-- Reply: the number of messages that wait for a limit, and for each list: its length, the arrivals or -1 if the marker
--   is not found, and the next marker, or '' if there is none or it is too large

local max_count, max_bytes, max_marker = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])

local lists = {}
for i = 2, #KEYS do
  local length = redis.pcall('LLEN', KEYS[i])
  local marker, arrived, newest = ARGV[i + 2], -1, ''
  if type(length) ~= 'number' then
    length = 0
  end
  if length > 0 then
    if marker ~= '' then
      local limit = math.min(max_count, math.ceil(max_bytes / #marker))
      arrived = redis.call('LPOS', KEYS[i], marker, 'MAXLEN', limit) or -1
    end
    newest = redis.call('LINDEX', KEYS[i], 0)
  end
  lists[i - 1] = { length, arrived, #newest <= max_marker and newest or '' }
end
return { redis.call('ZCARD', KEYS[1]), lists }
