-- Sets a string key only if it has the expected value (compare-and-set).
--
-- KEYS   1 the key
-- ARGV   1 the expected value ('' for none), 2 the new value, 3 minimum TTL in seconds (0 for no expiry)
-- Reply  1, or 0 if the key has a different value

local stored = redis.call('GET', KEYS[1]) or ''
if stored ~= ARGV[1] then return 0 end
if ARGV[3] == '0' then redis.call('SET', KEYS[1], ARGV[2])
else redis.call('SET', KEYS[1], ARGV[2], 'EX', math.max(ARGV[3], redis.call('TTL', KEYS[1]))) end
return 1
