-- Makes a queued message the next one of its queue.
--
-- KEYS  1 the message's list, 2 the queue's first list    ARGV  1 the message
-- Returns whether the message was still in its list.

-- Redis does not roll back a script, so a key of the wrong type must fail it before the message is removed.
redis.call('LLEN', KEYS[2])
if redis.call('LREM', KEYS[1], 1, ARGV[1]) == 0 then return 0 end
redis.call('RPUSH', KEYS[2], ARGV[1])
return 1
