-- Reads entries of `unacked` until a byte limit is reached. Always reads at least one entry.
--
-- KEYS  1 unacked    ARGV  1 byte limit, 2... fields
-- Returns the entries, with nil for each field that does not exist.

local entries, bytes = {}, 0
for i = 2, #ARGV do
  bytes = bytes + redis.call('HSTRLEN', KEYS[1], ARGV[i])
  if i > 2 and bytes > tonumber(ARGV[1]) then break end
  entries[i - 1] = redis.call('HGET', KEYS[1], ARGV[i])
end
return entries
