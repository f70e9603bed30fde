-- Atomically renames a queue's list, so that a purge can read the messages before deleting them. The renamed list has a
-- TTL in case the purging process dies. A resent call finds the renamed list and leaves newer messages alone.
--
-- KEYS  1 the list, 2 its new name
-- Returns the length of the renamed list.

--- @include "redis/lua/full-memory.lua"

local list_key, detached_key = KEYS[1], KEYS[2]

if redis.call('EXISTS', detached_key) == 0 and redis.call('LLEN', list_key) > 0 then
  allow_when_full(list_key)
  redis.call('RENAME', list_key, detached_key)
  redis.call('EXPIRE', detached_key, 3600)
end
return redis.call('LLEN', detached_key)
