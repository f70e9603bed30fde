-- Removes job ids from the job index (the sorted sets used for listing jobs).
--
-- KEYS   every set that may contain them
-- ARGV   the ids

for k = 1, #KEYS do redis.call('ZREM', KEYS[k], unpack(ARGV)) end
return 1
