-- Records which new job (the successor) resumes a job, and atomically copies the job's progress to the successor.
-- The first caller wins, and later callers get the winner's id.
--
-- KEYS   1 record, 2 pause flag, 3 meta, 4 the prefix of the index, 5 checkpoint, 6 item results, 7 and 8 the
--        successor's checkpoint and results. If keys 5 to 8 are omitted, no progress is copied.
-- ARGV   1 the successor's id, 2 the worker process that was running the job when the caller read it ('' for none),
--        3 the job's id, 4 '1' if the successor's message has been sent
-- Reply  { the successor's id, '1' if its message has been sent }. The id is '' if the job was started or canceled
--        after the caller read it.
--- @include "features/jobs/store/lua/is-cancelled.lua"
--- @include "features/jobs/store/lua/has-progress.lua"
--- @include "features/jobs/store/lua/lifetime.lua"

local chosen = redis.call('HGET', KEYS[1], 'resumed_as')
if not chosen then
  if (redis.call('HGET', KEYS[1], 'instance') or '') ~= ARGV[2] or is_cancelled(KEYS[3]) then return { '', '' } end
  chosen = ARGV[1]
  redis.call('HSET', KEYS[1], 'resumed_as', chosen)
  -- A successor without progress that is yet to be sent is a restart. Store that choice: if the caller dies before
  -- sending the new job, another job manager sends it and must not add the old checkpoint.
  if #KEYS == 4 and ARGV[4] ~= '1' then redis.call('HSET', KEYS[1], 'restarts', '1') end
  -- `held_at` is set if the old job has stopped and its message is stored here instead of on the broker. Only then
  -- delete the pause flag (KEYS[2]). Otherwise a Python worker could still receive the old message, and without the
  -- flag it would run the old job alongside the new one.
  if redis.call('HDEL', KEYS[1], 'held_at') == 1 then redis.call('DEL', KEYS[2]) end
  -- Callers may still use the old id, and its record leads them to the successor. So these keys must not expire before
  -- the successor has ended.
  redis.call('PERSIST', KEYS[1])
  redis.call('PERSIST', KEYS[3])
  keep_job(KEYS[4], ARGV[3])
end
if chosen == ARGV[1] then
  if ARGV[4] == '1' then redis.call('HSET', KEYS[1], 'resume_sent', '1') end
  -- A successor that has only steps has an empty checkpoint, and must keep the steps that it has finished since.
  if #KEYS > 4 and not has_progress(KEYS[7]) and redis.call('EXISTS', KEYS[8]) == 0 then
    for i = 7, 8 do
      if redis.call('COPY', KEYS[i - 2], KEYS[i], 'REPLACE') == 1 then redis.call('PERSIST', KEYS[i]) end
    end
    keep_job(KEYS[4], chosen)
  end
end
return { chosen, redis.call('HGET', KEYS[1], 'resume_sent') or '' }
