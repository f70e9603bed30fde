-- Claims the signal, the event or the lock of a marked job. It never creates the record, which would have no TTL: the job may
-- just have been forgotten.
--
-- KEYS   1 the job's record
-- ARGV   1 the field of the mark, 2 the field of the claim
-- reply  1 for the first caller, otherwise 0

if redis.call('HEXISTS', KEYS[1], ARGV[1]) == 0 then return 0 end
return redis.call('HSETNX', KEYS[1], ARGV[2], 1)
