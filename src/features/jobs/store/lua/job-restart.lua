-- Creates the job that runs a finished job again, and records its id there.
--
-- KEYS   1 to 8 as in action.lua, then the new job's 9 meta and 10 record, and 11 the record of the id that the caller has used
-- ARGV   1 to 16 as in action.lua, 17 the new job's id, 18... the arguments of `create_job`
-- Reply  'done' or 'changed'
--- @include "features/jobs/store/lua/action.lua"
--- @include "features/jobs/store/lua/create-job.lua"
--- @include "features/jobs/store/lua/lifetime.lua"

-- The caller's own job exists if this call is repeated after its reply was lost.
local existing = redis.call('GET', KEYS[9])
if existing then return existing == ARGV[18] and 'done' or 'changed' end
if not is_unchanged() then return 'changed' end
for _, record in ipairs({ RECORD, KEYS[11] }) do
  set_fields(record, SECONDS, 'restarted_as', ARGV[17], 'restart_sent', '1')
end
create_job(KEYS[9], KEYS[10], INDEX, 18)
return 'done'
