-- Sets fields of a job's record (the hash `celeriac:job:<id>`) and extends its TTL.
--
-- KEYS   1 record
-- ARGV   1 minimum TTL in seconds, 2... fields and values

redis.call('HSET', KEYS[1], unpack(ARGV, 2))
if redis.call('TTL', KEYS[1]) < tonumber(ARGV[1]) then redis.call('EXPIRE', KEYS[1], ARGV[1]) end
return 1
