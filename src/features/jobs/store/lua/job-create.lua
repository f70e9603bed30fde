-- Writes the meta (`job:meta:<id>`, JSON) and the record (`celeriac:job:<id>`, a hash) of a new job, and indexes it.
--
-- KEYS   1 meta, 2 record, 3 the prefix of the index
-- ARGV   1 the meta, 2 TTL in seconds, 3 to 9 the index entry, 10... fields and values of the record
-- Reply  1, or 0 if the job already exists
--- @include "features/jobs/store/lua/index-job.lua"

if redis.call('SET', KEYS[1], ARGV[1], 'EX', ARGV[2], 'NX') == false then return 0 end
redis.call('HSET', KEYS[2], unpack(ARGV, 10))
-- A successor is kept from the moment at which it gets its progress.
if redis.call('ZSCORE', KEYS[3] .. 'kept', ARGV[3]) then redis.call('PERSIST', KEYS[1])
else redis.call('EXPIRE', KEYS[2], ARGV[2]) end
index_job(KEYS[3], 3)
return 1
