-- Extends the TTL of those keys that have one.
--
-- KEYS   any
-- ARGV   1 minimum TTL in seconds

for _, key in ipairs(KEYS) do
  local rest_ms = redis.call('PTTL', key)
  if rest_ms >= 0 and rest_ms < ARGV[1] * 1000 then redis.call('EXPIRE', key, ARGV[1]) end
end
return 1
