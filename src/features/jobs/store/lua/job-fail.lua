-- Fails a job whose message is gone. From then on, a resume treats it as a failed job, and not as a paused one.
--
-- KEYS, ARGV   as in action.lua
-- Reply        'done' or 'changed'
--- @include "features/jobs/store/lua/action.lua"
--- @include "features/jobs/store/lua/lifetime.lua"

if not is_unchanged() then return 'changed' end
write_status()
keep_job(INDEX, ID)
redis.call('DEL', FLAG)
write_state()
return 'done'
