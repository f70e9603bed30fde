-- Withdraws the pause request of a job that is still running or queued. Such a job continues under its own id.
--
-- KEYS, ARGV   as in action.lua
-- Reply        'done' or 'changed'
--- @include "features/jobs/store/lua/action.lua"
--- @include "features/jobs/store/lua/lifetime.lua"

if not is_current() then return 'changed' end
redis.call('DEL', FLAG)
-- Deleting the flag is not enough: a worker may already have seen it and be about to store the job as paused. The
-- `unpaused` field tells that worker to requeue the message instead. Set it only if the message is still unacknowledged
-- and so can be requeued: the job acknowledges late, or no worker has started it (`instance` is unset).
if redis.call('HGET', RECORD, 'acks_late') == '1' or redis.call('HEXISTS', RECORD, 'instance') == 0 then
  set_fields(RECORD, SECONDS, 'unpaused', '1')
end
index_job(INDEX, 5)
return 'done'
