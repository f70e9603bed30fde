--- @include "redis/lua/clock.lua"

-- Lists a detached list in `purges`, so that another process finds it if this one dies (../detached-lists.ts).
-- Returns the length of the list.
local function note_purge(purges_key, member, detached_key)
  local length = redis.call('LLEN', detached_key)
  if length > 0 then redis.call('ZADD', purges_key, now, member) end
  return length
end
