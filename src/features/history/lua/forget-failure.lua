-- Deletes a failed task, unless a worker may be about to store it.
-- KEYS: failed, failed index, the task's rerun lock
-- ARGV: task id
-- Reply: 1, or 0 if the lock is taken

--- @include "features/history/lua/failed.lua"

if redis.call('EXISTS', KEYS[3]) == 1 then
  return 0
end
delete_failure(KEYS[1], KEYS[2], ARGV[1])
return 1
