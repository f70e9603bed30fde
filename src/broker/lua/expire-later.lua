--- @include "redis/lua/full-memory.lua"

-- Schedules `key` for deletion at the Unix time `at`. An existing later deletion time is kept.
--
-- At maxmemory, Redis evicts keys with a TTL first. A key that must not disappear early therefore gets no TTL. It is
-- listed in `expiry` instead, and workers delete it (leases/lua/expire.lua). The last worker to leave gives the listed
-- keys a real TTL.
local function expire_later(expiry_key, key, at)
  allow_when_full(expiry_key)
  redis.call('PERSIST', key)
  redis.call('ZADD', expiry_key, 'GT', math.ceil(at), key)
end
