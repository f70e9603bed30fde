-- Sets the pause flag, which asks a running job to stop and keeps a queued job from starting.
--
-- KEYS   1 record, 2 pause flag, 3 checkpoint
-- ARGV   1 TTL in seconds of a running job's flag, 2 an empty checkpoint, 3 TTL in seconds of that checkpoint

redis.call('HDEL', KEYS[1], 'unpaused')
-- If the job has already stopped and stored its message (`held_at` is set), the pause flag must not expire, because a
-- pause can last indefinitely.
if redis.call('HEXISTS', KEYS[1], 'held_at') == 1 then
  redis.call('SET', KEYS[2], '1')
elseif redis.call('HEXISTS', KEYS[1], 'instance') == 1 then
  redis.call('SET', KEYS[2], '1', 'EX', ARGV[1])
else
  -- The job is not running, and may be queued for days. Until a worker receives its message, only this flag shows the
  -- pause, so it must live at least as long as the job's hash (KEYS[1]).
  local known = redis.call('TTL', KEYS[1])
  redis.call('SET', KEYS[2], '1', 'EX', math.max(ARGV[1], known))
  -- The job now counts as paused. Store an empty checkpoint, because Python job managers cannot resume a job without
  -- one.
  redis.call('SET', KEYS[3], ARGV[2], 'NX', 'EX', math.max(ARGV[3], known))
end
return 1
