-- Writes the meta and the record of a new job, and indexes it. Returns false if the job exists. Reads from ARGV[at] on: the
-- meta, the TTL in seconds, seven arguments of the index entry, and the fields and values of the record.
--- @include "features/jobs/store/lua/index-job.lua"
local function create_job(meta_key, record, index, at)
  local meta, seconds, id = unpack(ARGV, at, at + 2)
  if not redis.call('SET', meta_key, meta, 'EX', seconds, 'NX') then return false end
  redis.call('HSET', record, unpack(ARGV, at + 9))
  -- A successor that has received its progress is a kept job already, so its keys get no TTL.
  if redis.call('ZSCORE', index .. 'kept', id) then redis.call('PERSIST', meta_key)
  else redis.call('EXPIRE', record, seconds) end
  index_job(index, at + 2)
  return true
end
