-- Replaces the worker in a job's record, unless another worker has started the job since.
--
-- KEYS   1 record
-- ARGV   1 the instance that the record must have, 2 the new one

if redis.call('HGET', KEYS[1], 'instance') == ARGV[1] then redis.call('HSET', KEYS[1], 'instance', ARGV[2]) end
return 1
