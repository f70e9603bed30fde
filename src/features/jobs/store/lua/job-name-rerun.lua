-- Records the id under which a finished job is rerun. The first caller wins, and later callers get the winner's id.
--
-- KEYS   1 record of the finished job
-- ARGV   1 the new id, 2 id of the previous, finished rerun ('' for none), 3 minimum TTL in seconds
-- Reply  the id of the rerun
--- @include "features/jobs/store/lua/lifetime.lua"

local chosen = redis.call('HGET', KEYS[1], 'restarted_as') or ''
if chosen ~= ARGV[2] then return chosen end
set_fields(KEYS[1], ARGV[3], 'restarted_as', ARGV[1])
redis.call('HDEL', KEYS[1], 'restart_sent')
return ARGV[1]
