-- Adds jobs to sets of the index that lack them. A key that is not a sorted set is skipped.
--
-- KEYS   the set of each addition
-- ARGV   the score and the id of each addition
for i, set in ipairs(KEYS) do
  local score, id = ARGV[2 * i - 1], ARGV[2 * i]
  if not redis.pcall('ZSCORE', set, id) then redis.call('ZADD', set, score, id) end
end
return 1
