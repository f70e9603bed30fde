-- Shared functions for the hash of failed tasks and its index (see src/features/history/keys.ts).

-- Deletes the details and the message of a failed task. Returns the total size of the remaining entries, in bytes.
local function delete_failure(hash, index, id)
  local size = redis.call('HSTRLEN', hash, 'f:' .. id) + redis.call('HSTRLEN', hash, 'm:' .. id)
  redis.call('HDEL', hash, 'f:' .. id, 'm:' .. id)
  redis.call('ZREM', index, id)
  if redis.call('EXISTS', index) == 0 then
    redis.call('DEL', hash)
    return 0
  end
  return redis.call('HINCRBY', hash, 'bytes', 0 - size)
end
