-- Extends the time to live of keys that have one.
--
-- KEYS   any
-- ARGV   1 minimum seconds to live

for _, key in ipairs(KEYS) do
  local rest = redis.call('TTL', key)
  if rest >= 0 and rest < tonumber(ARGV[1]) then redis.call('EXPIRE', key, ARGV[1]) end
end
return 1
