-- Reads the stored data of several jobs.
--
-- KEYS   for each job: meta, legacy meta, pause flag, record, and one extra string key
-- ARGV   1 maximum size of the extra string (a larger one is truncated); 0 for no limit
--        2 total bytes after which no more jobs are read; 0 for no limit
--        3... the fields to read from the record
-- Reply  for each job that was read: { the four strings, and the full length of the extra string if it was truncated },
--        then { the record's fields } or Redis' error message. A key of the wrong type is returned as nil.

local max_extra_bytes, budget, bytes = tonumber(ARGV[1]), tonumber(ARGV[2]), 0
local found = {}
for i = 1, #KEYS, 5 do
  local length = max_extra_bytes > 0 and redis.pcall('STRLEN', KEYS[i + 4]) or 0
  local strings
  if type(length) == 'number' and length > max_extra_bytes then
    strings = redis.call('MGET', KEYS[i], KEYS[i + 1], KEYS[i + 2])
    local head = redis.call('GETRANGE', KEYS[i + 4], 0, max_extra_bytes - 1)
    -- A stored result has its value before `children`. If the head ends before that field, the value may be cut off, so
    -- only the start with the state is returned.
    strings[4], strings[5] = string.find(head, 'children', 1, true) and head or string.sub(head, 1, 64), length
  else
    strings = redis.call('MGET', KEYS[i], KEYS[i + 1], KEYS[i + 2], KEYS[i + 4])
  end
  found[#found + 1] = strings
  local fields = redis.pcall('HMGET', KEYS[i + 3], unpack(ARGV, 3))
  found[#found + 1] = fields.err or fields
  for t = 1, 4 do bytes = bytes + (strings[t] and #strings[t] or 0) end
  if budget > 0 and bytes >= budget then break end
end
return found
