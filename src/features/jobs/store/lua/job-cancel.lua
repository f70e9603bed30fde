-- Cancels a job, so that it can no longer be started, paused or resumed. The pause flag stops a run that misses the revoke.
--
-- KEYS   as in action.lua
-- ARGV   1 to 16 as in action.lua, 17 TTL in seconds of the flag, 18... for a purge, fields and values of the record
-- Reply  'done' or 'changed'
--- @include "features/jobs/store/lua/action.lua"
--- @include "features/jobs/store/lua/lifetime.lua"

if not is_current() then return 'changed' end
write_status()
if ARGV[18] then
  set_fields(RECORD, SECONDS, unpack(ARGV, 18))
  keep_job(INDEX, ID)
end
redis.call('SET', FLAG, '1', 'EX', ARGV[17])
-- If the state has changed, a run is writing it. That run's worker stores REVOKED when it has stopped.
if is_same_state() then write_state() end
return 'done'
