-- Removes jobs from index sets of waits in which they no longer belong.
--
-- KEYS   1 the prefix of the index, 2 the prefix of the records, 3... the sets
-- ARGV   the ids
--- @include "features/jobs/store/lua/index-waits.lua"

for _, id in ipairs(ARGV) do
  local sets = stored_wait_sets(KEYS[1], KEYS[2] .. id)
  for k = 3, #KEYS do
    if not sets[KEYS[k]] then redis.call('ZREM', KEYS[k], id) end
  end
end
return 1
