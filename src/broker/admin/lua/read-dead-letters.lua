-- Reads the next page of dead letters. Entries can be very large, so the page is limited by bytes as well as by count.
--
-- KEYS  1 dead letter stream
-- ARGV  1 'XRANGE' or 'XREVRANGE', 2 and 3 the range, 4 maximum number of entries, 5 byte count at which reading stops
-- Returns the entries in the format of XRANGE.

local entries, bytes, from = {}, 0, ARGV[2]
while #entries < tonumber(ARGV[4]) and bytes < tonumber(ARGV[5]) do
  local entry = redis.call(ARGV[1], KEYS[1], from, ARGV[3], 'COUNT', 1)[1]
  if not entry then break end
  for _, text in ipairs(entry[2]) do bytes = bytes + #text end
  entries[#entries + 1] = entry
  from = '(' .. entry[1]
end
return entries
