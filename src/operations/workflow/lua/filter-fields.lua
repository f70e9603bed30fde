-- Filters stored messages in Redis, so that a search transfers only those that may concern it.
--
-- KEYS   a hash for each message
-- ARGV   the field of each message, and then the search strings
-- Reply  the indexes, from 0, of the fields that contain one of the strings or do not exist

local indexes = {}
for at, key in ipairs(KEYS) do
  local message = redis.pcall('HGET', key, ARGV[at])
  local is_hit = type(message) ~= 'string'
  for i = #KEYS + 1, #ARGV do
    is_hit = is_hit or string.find(message, ARGV[i], 1, true) ~= nil
  end
  if is_hit then indexes[#indexes + 1] = at - 1 end
end
return indexes
