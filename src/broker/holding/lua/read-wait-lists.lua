-- Reads the same index range from several wait lists, each of which orders the messages that wait for one concurrency
-- or rate limit. Omits messages that are no longer in the `waiting` set.
--
-- KEYS  1 waiting, 2... wait lists    ARGV  1 first index, 2 last index
-- Returns { whether any wait list may have more items, { field, ... } }.

local first, last = tonumber(ARGV[1]), tonumber(ARGV[2])
local fields, has_more = {}, false
for i = 2, #KEYS do
  local part = redis.call('LRANGE', KEYS[i], first, last)
  has_more = has_more or #part == last - first + 1
  for _, packed in ipairs(part) do
    local is_valid, item = pcall(cmsgpack.unpack, packed)
    if is_valid and type(item) == 'table' and redis.call('ZSCORE', KEYS[1], item[1]) then fields[#fields + 1] = item[1] end
  end
end
return { has_more, fields }
