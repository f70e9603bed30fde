-- Sets the pause flag, which asks a running job to stop and keeps a queued job from starting.
--
-- KEYS   1 record, 2 pause flag, 3 checkpoint
-- ARGV   1 TTL in seconds of a running job's flag, 2 an empty checkpoint, 3 TTL in seconds of that checkpoint

redis.call('HDEL', KEYS[1], 'unpaused')
-- If the job is already shelved (`held_at` is set), its pause flag must not expire.
if redis.call('HEXISTS', KEYS[1], 'held_at') == 1 then
  redis.call('SET', KEYS[2], '1')
elseif redis.call('HEXISTS', KEYS[1], 'instance') == 1 then
  redis.call('SET', KEYS[2], '1', 'EX', ARGV[1])
else
  -- The job may be queued for days, and until a worker receives its message, only the flag records the pause. The flag
  -- must therefore live at least as long as the record.
  local known = redis.call('TTL', KEYS[1])
  redis.call('SET', KEYS[2], '1', 'EX', math.max(ARGV[1], known))
  -- The job now counts as paused. Store an empty checkpoint, because Python job managers cannot resume a job without
  -- one.
  redis.call('SET', KEYS[3], ARGV[2], 'NX', 'EX', math.max(ARGV[3], known))
end
return 1
