-- Sets fields that describe a run, unless another run of the job has started since.
--
-- KEYS   1 record, and if a cancel must prevent the write, 2 meta and 3 pause flag
-- ARGV   1 the run's carrier, 2 minimum TTL in seconds, 3... fields and values
-- Reply  1 if the job was cancelled before the run marked its end, or else 0
--- @include "features/jobs/store/lua/is-cancelled.lua"
--- @include "features/jobs/store/lua/lifetime.lua"

local RECORD, META, FLAG = KEYS[1], KEYS[2], KEYS[3]
local carrier, end_mark, ended_as = unpack(redis.call('HMGET', RECORD, 'carrier', 'outcome', 'ended_as'))
-- A cancel sets the flag, which the job's end deletes. A terminate sets none, so that SIGUSR1 can leave a partial result.
local has_stop = META and (ended_as == 'cancelled' or not end_mark and redis.call('EXISTS', FLAG) == 1)
if has_stop and is_cancelled(META) then return 1 end
if (carrier or ARGV[1]) == ARGV[1] then set_fields(RECORD, unpack(ARGV, 2)) end
return 0
