-- Examines some of the running jobs, and indexes those that are missing from one set of waits. It goes down by rank,
-- so that jobs which end between two calls make it skip no others. ZSCAN takes twice as long.
--
-- KEYS   1 the prefix of the index, 2 the prefix of the records, 3 the set
-- ARGV   1 the rank below which to go on, 2 how many jobs to examine, 3 a text that the field `waiting` contains for
--        each member of the set. Finding it is much faster than decoding the field
--- @include "features/jobs/store/lua/index-waits.lua"

local running = KEYS[1] .. 'status:running'
for _, id in ipairs(redis.call('ZRANGE', running, math.max(0, ARGV[1] - ARGV[2]), ARGV[1] - 1)) do
  local text = redis.pcall('HGET', KEYS[2] .. id, 'waiting')
  if type(text) == 'string' and text:find(ARGV[3], 1, true) and not redis.call('ZSCORE', KEYS[3], id) then
    local created = redis.call('ZSCORE', running, id)
    for set in pairs(stored_wait_sets(KEYS[1], KEYS[2] .. id)) do redis.call('ZADD', set, created, id) end
  end
end
return 1
