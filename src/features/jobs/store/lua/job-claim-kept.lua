-- Takes the kept jobs whose check is due, the longest overdue first, and notes that they are checked now.
--
-- KEYS   1 the set of kept jobs
-- ARGV   1 the latest score that is due, 2 maximum number of jobs, 3 their new score
-- Reply  the ids

local ids, scored = redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', ARGV[1], 'LIMIT', 0, ARGV[2]), {}
for i, id in ipairs(ids) do scored[2 * i - 1], scored[2 * i] = ARGV[3], id end
if #ids > 0 then redis.call('ZADD', KEYS[1], unpack(scored)) end
return ids
