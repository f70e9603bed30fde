-- Pushes a remote-control reply, unless the requester has removed its binding.
--
-- KEYS  1 the exchange's binding set, 2 the reply list    ARGV  1 the binding, 2 the envelope, 3 TTL in seconds
-- Returns whether the reply was sent.

--- @include "redis/lua/full-memory.lua"

if redis.call('SISMEMBER', KEYS[1], ARGV[1]) == 0 then return false end
allow_when_full(KEYS[1])
redis.call('LPUSH', KEYS[2], ARGV[2])
-- Give the reply list a TTL. If the client that sent the command dies before reading the reply, the list would
-- otherwise stay forever.
redis.call('EXPIRE', KEYS[2], ARGV[3])
return true
