-- Cancels the pause request of a job that is still running or queued. Such a job continues under its own id.
--
-- KEYS   1 record, 2 pause flag
-- ARGV   1 minimum TTL in seconds
-- Reply  1, or 0 if the job has already stopped and stored its message, or has been resumed as a new job
--- @include "features/jobs/store/lua/lifetime.lua"

if redis.call('HEXISTS', KEYS[1], 'held_at') == 1 or redis.call('HEXISTS', KEYS[1], 'resumed_as') == 1 then return 0 end
redis.call('DEL', KEYS[2])
-- Deleting the flag is not enough: a worker may already have seen it and be about to store the job as paused. The
-- `unpaused` field tells that worker to requeue the message instead. Set it only if the message is still unacknowledged
-- and so can be requeued: the job acknowledges late, or no worker has started it (`instance` is unset).
if redis.call('HGET', KEYS[1], 'acks_late') == '1' or redis.call('HEXISTS', KEYS[1], 'instance') == 0 then
  set_fields(KEYS[1], ARGV[1], 'unpaused', '1')
end
return 1
