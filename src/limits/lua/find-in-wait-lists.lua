-- Looks for a message in a part of each of some lines.
--
-- KEYS  lines    ARGV  1 field, 2 first position, 3 how many positions
-- Returns { number of the line or 0, position in it, whether a line has more positions }.

local field, first, count = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])

local has_more = 0
for number, line_key in ipairs(KEYS) do
  local items = redis.call('LRANGE', line_key, first, first + count - 1)
  if #items == count then has_more = 1 end
  for i, item in ipairs(items) do
    if string.find(item, field, 1, true) and cmsgpack.unpack(item)[1] == field then
      return { number, first + i - 1, 0 }
    end
  end
end
return { 0, 0, has_more }
