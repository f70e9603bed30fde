-- The common part of all scripts that change a job's state. The caller derives the new meta from the ones that it knows. If
-- those are outdated, the script writes nothing. Each job has these arguments, and then those of its script.
--
-- ARGV   1 the known meta and 2 legacy meta ('' for none), 3 the new meta ('' to keep it), 4 TTL in seconds,
--        5 to 11 the index entry

-- Returns a job from the positions of its own keys and arguments, and the keys that every job has. `read_metas` completes it.
local function job_at(key, arg, last_arg, meta_key, legacy_key, flag_key, record)
  return {
    key = key, arg = arg, last_arg = last_arg, id = ARGV[arg + 4], seconds = ARGV[arg + 3],
    meta_key = meta_key, legacy_key = legacy_key, flag_key = flag_key, record = record,
    meta = false, legacy = false, flag = false, is_known = false, is_indexed = false,
  }
end

-- Adds the stored metas and the pause flag to each job, and returns the jobs. A key of the wrong type is read as missing.
local function read_metas(jobs)
  local keys = {}
  for i, job in ipairs(jobs) do keys[3 * i - 2], keys[3 * i - 1], keys[3 * i] = job.meta_key, job.legacy_key, job.flag_key end
  local stored = redis.call('MGET', unpack(keys))
  for i, job in ipairs(jobs) do
    job.meta, job.legacy, job.flag = unpack(stored, 3 * i - 2, 3 * i)
    job.is_known = (job.meta or '') == ARGV[job.arg] and (job.legacy or '') == ARGV[job.arg + 1]
  end
  return jobs
end

-- Returns { meta, legacy meta, flag, { field, value, ... } or Redis' error message }, with '' for the message's value.
local function snapshot(job)
  local names, wanted, fields = redis.pcall('HKEYS', job.record), {}, {}
  for i, name in ipairs(names) do wanted[i] = (name == 'message' or name == 'message_z') and '' or name end
  for i, value in ipairs(names[1] and redis.call('HMGET', job.record, unpack(wanted)) or {}) do
    fields[2 * i - 1], fields[2 * i] = names[i], value or ''
  end
  return { job.meta, job.legacy, job.flag, names.err or fields }
end

-- Writes the new meta. Without `seconds` it has no TTL.
local function write_meta(job, seconds)
  local key, text = job.meta_key, ARGV[job.arg + 2]
  if text == '' then return end
  local mode = job.meta and 'XX' or 'NX'
  local is_set
  if seconds then is_set = redis.call('SET', key, text, mode, 'EX', seconds)
  else is_set = redis.call('SET', key, text, mode) end
  -- The key is another program's. This raises Redis' own error for that.
  if not is_set then redis.call('STRLEN', key) end
end

-- Writes the new meta without shortening its life. The meta of a kept job has no TTL, like its record.
local function write_lasting_meta(job, record_ttl)
  if (record_ttl or redis.call('TTL', job.record)) == -1 then return write_meta(job) end
  write_meta(job, job.meta and math.max(job.seconds, redis.call('TTL', job.meta_key)) or job.seconds)
end
