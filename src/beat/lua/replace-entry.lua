-- Replaces the shared copy of a beat's entry, unless another beat has changed it since the caller read it.
--
-- KEYS  1 the copy
-- ARGV  1 the value that the caller has read, or '' for none, 2 the new value, 3 its TTL in seconds
-- Returns 1 if it is replaced, and otherwise 0.

if (redis.call('GET', KEYS[1]) or '') ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[1], ARGV[2], 'EX', ARGV[3])
return 1
