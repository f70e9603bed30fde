-- Registers a worker process by writing its lease (liveness deadline) and the `member` hash that describes it. Also
-- used to update that hash.
--
-- KEYS  1 members, 2 member, 3 answers, 4 expiry, 5... consumers sets
-- ARGV  1 the process's instance id, 2 lease in seconds, 3... fields and values of the `member` hash
-- Returns 0 for an instance that was recovered, because only a new id shows that its messages are gone.

--- @include "broker/leases/lua/lease.lua"

if redis.call('HEXISTS', KEYS[3], 'member') == 1 and not is_member() then return 0 end
write_lease(5)
redis.call('HSET', KEYS[2], unpack(ARGV, 3))
record_renewal(KEYS[2], ARGV[2])
redis.call('HSET', KEYS[3], 'member', 1)
return 1
