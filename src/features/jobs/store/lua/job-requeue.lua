-- Makes a failed job pending again, before its dead letter is sent. The job is kept, so the upkeep fails it again if that
-- message never comes.
--
-- KEYS   as in action.lua
-- ARGV   1 to 16 as in action.lua, 17... fields and values of the record
-- Reply  'done' or 'changed'
--- @include "features/jobs/store/lua/action.lua"
--- @include "features/jobs/store/lua/lifetime.lua"
--- @include "redis/lua/full-memory.lua"

if not is_unchanged() then return 'changed' end
allow_when_full(RECORD)
redis.call('HSET', RECORD, unpack(ARGV, 17))
redis.call('HDEL', RECORD, 'ended', 'ended_as', 'ended_at', 'outcome', 'unstored', 'instance', 'worker', 'acks_late', 'run_at',
  'missing_since')
for _, key in ipairs({ RECORD, CHECKPOINT, RESULTS }) do redis.call('PERSIST', key) end
keep_job(INDEX, ID)
write_status()
write_state()
return 'done'
