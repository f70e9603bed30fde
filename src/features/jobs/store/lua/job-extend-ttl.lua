-- Extends the TTL of the given keys. Keys without a TTL are left unchanged.
--
-- KEYS   the keys to extend
-- ARGV   1 minimum TTL in seconds

for _, key in ipairs(KEYS) do
  local rest = redis.call('TTL', key)
  if rest >= 0 and rest < tonumber(ARGV[1]) then redis.call('EXPIRE', key, ARGV[1]) end
end
return 1
