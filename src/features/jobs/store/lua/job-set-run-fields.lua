-- Sets fields that describe a run, unless another run of the job has started since.
--
-- KEYS   1 record
-- ARGV   1 the run's carrier, 2 minimum TTL in seconds, 3... fields and values
--- @include "features/jobs/store/lua/lifetime.lua"

if (redis.call('HGET', KEYS[1], 'carrier') or ARGV[1]) ~= ARGV[1] then return 0 end
set_fields(KEYS[1], unpack(ARGV, 2))
return 1
