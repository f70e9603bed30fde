-- Records that a worker has received a job's message.
--
-- KEYS   1 to 5 as in transition.lua. With an ETA: 6 log, 7 checkpoint, 8 item results
-- ARGV   1 to 11 as in transition.lua, 12 '1' if the job must have no record, 13 the message's field ('' for none) and
--        14 value, 15 the layout. With an ETA: 16 that time, minimum TTL in seconds of 17 the job's keys and 18 its progress
-- Reply  'done', or the snapshot
--- @include "features/jobs/store/lua/transition.lua"
--- @include "features/jobs/store/lua/extend-job.lua"

local ttl = redis.call('TTL', RECORD)
local has_record = ttl ~= -2
if not is_known or (has_record and ARGV[12] == '1') then return snapshot() end

local fields = { 'sent', '1', 'layout', ARGV[15] }
if ARGV[16] then fields[5], fields[6] = 'eta', ARGV[16] end
local function has(field) return has_record and redis.call('HEXISTS', RECORD, field) == 1 end
if ARGV[13] ~= '' and not has('message') and not has('message_z') then
  fields[#fields + 1] = ARGV[13]
  fields[#fields + 1] = ARGV[14]
end
redis.call('HSET', RECORD, unpack(fields))
if ttl ~= -1 and ttl < tonumber(SECONDS) then redis.call('EXPIRE', RECORD, SECONDS) end
write_status()
if ARGV[16] then extend_job({ META, RECORD, FLAG, KEYS[6] }, ARGV[17], KEYS[7], KEYS[8], ARGV[18]) end
return 'done'
