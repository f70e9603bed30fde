-- Appends strings to a list, trims it and resets its TTL. A call that is repeated after a lost reply appends nothing.
--
-- KEYS  1 the list, 2 a marker that is unique to the call. The caller deletes it when the reply has arrived.
-- ARGV  1 the (negative) index of the first item to keep, 2 the list's TTL in seconds, 3... the strings

local list, marker = KEYS[1], KEYS[2]
if redis.call('EXISTS', marker) == 1 then return 0 end
for i = 3, #ARGV do redis.call('RPUSH', list, ARGV[i]) end
redis.call('LTRIM', list, ARGV[1], -1)
redis.call('EXPIRE', list, ARGV[2])
redis.call('SET', marker, 1, 'EX', 3600)
return 1
