-- Writes the meta (`job:meta:<id>`, JSON) and the record (`celeriac:job:<id>`, a hash) of a new job.
--
-- KEYS   1 meta, 2 record
-- ARGV   1 the meta, 2 TTL in seconds, 3... fields and values of the record
-- Reply  1, or 0 if the job already exists

if redis.call('SET', KEYS[1], ARGV[1], 'EX', ARGV[2], 'NX') == false then return 0 end
redis.call('HSET', KEYS[2], unpack(ARGV, 3))
redis.call('EXPIRE', KEYS[2], ARGV[2])
return 1
