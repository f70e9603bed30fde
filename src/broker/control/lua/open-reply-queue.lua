-- Binds a remote-control reply queue, and marks its requester as alive.
--
-- KEYS  1 the exchange's binding set, 2 the requester's liveness key
-- ARGV  1 the binding, 2 its exchange, 3 key of kombu's binding deadlines, 4 TTL of the liveness key in seconds

--- @include "broker/lua/bind-temporary.lua"

bind_temporary(KEYS[1], ARGV[1], ARGV[2], ARGV[3])
redis.call('SET', KEYS[2], '1', 'EX', ARGV[4])
return 1
