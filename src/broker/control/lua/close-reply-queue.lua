-- Unbinds the queue on which a client received remote-control replies, and deletes its keys.
--
-- KEYS  1 the exchange's binding set, 2 the key that marks the client as alive, 3 the reply list    ARGV  1 the binding

redis.call('SREM', KEYS[1], ARGV[1])
redis.call('DEL', KEYS[2], KEYS[3])
return 1
