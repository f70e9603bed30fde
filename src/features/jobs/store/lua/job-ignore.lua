-- Records that a run has ended without an outcome, unless its replacement has started already.
--
-- KEYS   1 record
-- ARGV   1 minimum TTL in seconds, 2 the run's carrier, 3 '1' if the job goes on in a replacement, or '0'
--- @include "features/jobs/store/lua/lifetime.lua"

if (redis.call('HGET', KEYS[1], 'carrier') or ARGV[2]) ~= ARGV[2] then return 0 end
set_fields(KEYS[1], ARGV[1], 'ignored', '1', 'replaced', ARGV[3])
return 1
