-- Adds jobs to the job index (the sorted sets used for listing jobs), or moves them to another status.
--
-- KEYS   1 the set of all jobs, 2 to 5 the prefixes of the sets by status, type, user and task,
--        6 the set of cancelled jobs that may still run
-- ARGV   1 the number of statuses, 2... the statuses, then for each job: id, creation time, status, type, user,
--        task ('' for none), and '1' if it belongs in KEYS[6]

local statuses = tonumber(ARGV[1])
for i = statuses + 2, #ARGV, 7 do
  local id, created, status, kind, user = ARGV[i], ARGV[i + 1], ARGV[i + 2], ARGV[i + 3], ARGV[i + 4]
  local task, is_stopping = ARGV[i + 5], ARGV[i + 6] == '1'
  -- If the job is already indexed, keep its existing score (creation time), even if the caller passes another one.
  -- Clients page through the list by score, so a changed score could make them skip or repeat the job.
  created = redis.call('ZSCORE', KEYS[1], id) or created
  redis.call('ZADD', KEYS[1], created, id)
  for s = 2, statuses + 1 do
    if ARGV[s] == status then redis.call('ZADD', KEYS[2] .. status, created, id)
    else redis.call('ZREM', KEYS[2] .. ARGV[s], id) end
  end
  if kind ~= '' then redis.call('ZADD', KEYS[3] .. kind, created, id) end
  if user ~= '' then redis.call('ZADD', KEYS[4] .. user, created, id) end
  if task ~= '' then redis.call('ZADD', KEYS[5] .. task, created, id) end
  if is_stopping then redis.call('ZADD', KEYS[6], created, id) else redis.call('ZREM', KEYS[6], id) end
end
return 1
