-- Adds some of the running jobs to the index sets of their waits.
--
-- KEYS   1 the prefix of the index, 2 the prefix of the records
-- ARGV   1 the cursor of the scan, 2 about how many jobs to examine
-- Reply  { the next cursor, the number of examined jobs }
--- @include "redis/lua/chunks.lua"
--- @include "features/jobs/store/lua/index-waits.lua"

local cursor, jobs = unpack(redis.call('ZSCAN', KEYS[1] .. 'status:running', ARGV[1], 'COUNT', ARGV[2]))
local members = {}
for i = 1, #jobs, 2 do
  for set in pairs(stored_wait_sets(KEYS[1], KEYS[2] .. jobs[i])) do
    local list = members[set] or {}
    members[set], list[#list + 1], list[#list + 2] = list, jobs[i + 1], jobs[i]
  end
end
for set, list in pairs(members) do call_in_chunks('ZADD', set, list) end
return { cursor, #jobs / 2 }
