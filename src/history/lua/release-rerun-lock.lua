-- Deletes a rerun lock if the caller still has it.
--
-- KEYS   1 rerun lock
-- ARGV   1 the caller's token

if redis.call('GET', KEYS[1]) == ARGV[1] then redis.call('DEL', KEYS[1]) end
