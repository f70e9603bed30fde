-- Registers an instance as a member by writing its lease and its record. Also used to update the record.
--
-- KEYS  1 members, 2 member, 3 answers, 4 expiry, 5... consumers sets
-- ARGV  1 instance, 2 lease in seconds, 3... fields and values of its record

--- @include "broker/leases/lua/lease.lua"

write_lease(5)
redis.call('HSET', KEYS[2], unpack(ARGV, 3))
redis.call('HSET', KEYS[3], 'member', 1)
return 1
