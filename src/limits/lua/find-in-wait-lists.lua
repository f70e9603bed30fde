-- Searches for a message in the same range of positions of several wait lists.
--
-- KEYS  the wait lists
-- ARGV  1 the message's field in `unacked`, 2 first position, 3 number of positions
-- Returns { index in KEYS or 0 if not found, position in that wait list, 1 if a wait list may have more items }.

local field, first, count = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])

local has_more = 0
for number, list_key in ipairs(KEYS) do
  local items = redis.call('LRANGE', list_key, first, first + count - 1)
  if #items == count then has_more = 1 end
  for i, item in ipairs(items) do
    if string.find(item, field, 1, true) and cmsgpack.unpack(item)[1] == field then
      return { number, first + i - 1, 0 }
    end
  end
end
return { 0, 0, has_more }
