-- Reads the sizes of several keys atomically. A key of the wrong type counts as empty.
--
-- KEYS  the keys    ARGV  for each key, the command that returns its size, such as LLEN
-- Returns the sizes.

local sizes = {}
for i, key in ipairs(KEYS) do
  local size = redis.pcall(ARGV[i], key)
  if type(size) == 'table' and not string.find(size.err, 'WRONGTYPE', 1, true) then return size end
  sizes[i] = type(size) == 'number' and size or 0
end
return sizes
