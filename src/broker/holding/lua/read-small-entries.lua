-- Reads entries of `unacked`, and skips those that are missing or too large.
--
-- KEYS  1 unacked    ARGV  1 maximum entry size in bytes, 2... fields
-- Returns the entries.

local entries = {}
for i = 2, #ARGV do
  local is_small = redis.call('HSTRLEN', KEYS[1], ARGV[i]) <= tonumber(ARGV[1])
  entries[#entries + 1] = is_small and redis.call('HGET', KEYS[1], ARGV[i]) or nil
end
return entries
