-- Notes that the caller works on a detached list, unless the list is gone or was worked on in the last seconds.
--
-- KEYS  1 purges    ARGV  1 the member, 2 those seconds
-- Returns 1 if it has been noted, otherwise 0.

--- @include "redis/lua/full-memory.lua"
--- @include "redis/lua/clock.lua"

local purges_key, member = KEYS[1], ARGV[1]

local worked_at = redis.call('ZSCORE', purges_key, member)
if not worked_at or tonumber(worked_at) > tonumber(now) - tonumber(ARGV[2]) then return 0 end
allow_when_full(purges_key)
redis.call('ZADD', purges_key, now, member)
return 1
