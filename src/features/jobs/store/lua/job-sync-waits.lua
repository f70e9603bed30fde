-- Adds jobs to the index sets of their waits, and removes them from the given sets in which they do not belong.
--
-- KEYS   1 the prefix of the index, 2 the prefix of the records, 3... the sets
-- ARGV   the ids
--- @include "features/jobs/store/lua/index-waits.lua"

for _, id in ipairs(ARGV) do
  local sets = stored_wait_sets(KEYS[1], KEYS[2] .. id)
  local created = redis.call('ZSCORE', KEYS[1] .. 'all', id)
  for set in pairs(created and sets or {}) do redis.call('ZADD', set, created, id) end
  for k = 3, #KEYS do
    if not sets[KEYS[k]] then redis.call('ZREM', KEYS[k], id) end
  end
end
return 1
