-- Atomically pushes the message of a failed task to its queue lists and deletes the stored failure.
-- KEYS: failed, failed index, the lists
-- ARGV: task id, the failure time that the caller has read, message
-- Reply: 1, or 0 if that failure is no longer stored

--- @include "history/lua/failed.lua"

if tonumber(redis.call('ZSCORE', KEYS[2], ARGV[1])) ~= tonumber(ARGV[2]) then
  return 0
end
for i = 3, #KEYS do
  redis.call('LPUSH', KEYS[i], ARGV[3])
end
delete_failure(KEYS[1], KEYS[2], ARGV[1])
return 1
