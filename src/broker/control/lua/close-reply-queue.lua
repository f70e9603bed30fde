-- Unbinds a remote-control reply queue and deletes its keys.
--
-- KEYS  1 the exchange's binding set, 2 the requester's liveness key, 3 the reply list    ARGV  1 the binding

redis.call('SREM', KEYS[1], ARGV[1])
redis.call('DEL', KEYS[2], KEYS[3])
return 1
