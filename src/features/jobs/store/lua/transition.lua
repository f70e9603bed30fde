-- The common part of the scripts for a job's way from its arrival to its end (../access/transitions.ts). Each serves a
-- chunk of jobs, and changes the index with one command for each set.
--
-- KEYS   for each job 1 its record. The jobs share the prefixes of their other keys, which would be a quarter of a call's
--        bytes: of the checkpoint and the item results if the script needs them, the meta, the legacy meta, the pause flag,
--        the record and the index
-- ARGV   for each job as in known-job.lua. The calls are joined as in redis/lua/calls.lua
--- @include "redis/lua/calls.lua"
--- @include "features/jobs/store/lua/known-job.lua"
--- @include "features/jobs/store/lua/index-job.lua"

local METAS, LEGACY_METAS, FLAGS, RECORDS, INDEX = unpack(KEYS, #KEYS - 4)

local function id_of(record) return record:sub(#RECORDS + 1) end

local jobs = read_metas(read_calls(function(key, _, arg, last_arg)
  local id = id_of(KEYS[key])
  return job_at(key, arg, last_arg, METAS .. id, LEGACY_METAS .. id, FLAGS .. id, KEYS[key])
end))

-- Returns a job's checkpoint and its item results, in a script that gets those prefixes.
local function progress_of(job)
  local id = id_of(job.record)
  return KEYS[#KEYS - 6] .. id, KEYS[#KEYS - 5] .. id
end

local function record_of(job) return job.record end

-- Returns what `existence_of` does for the one or two keys that `keys_of` gives each job.
local function existence_among_jobs(keys_of)
  local keys = {}
  for _, job in ipairs(jobs) do
    local n = #keys
    keys[n + 1], keys[n + 2] = keys_of(job)
  end
  return existence_of(keys)
end

-- Returns the reply of `change(job)` for each job that is as its caller knows it, and the snapshot of any other. Indexes
-- the jobs for which `change` has set `is_indexed`.
local function change_jobs(change)
  local replies = answer_calls(jobs, function(job)
    if job.is_known then return change(job) end
    return snapshot(job)
  end)
  local entries = {}
  for _, job in ipairs(jobs) do
    if job.is_indexed and job.id ~= '' then entries[#entries + 1] = job.arg + 4 end
  end
  local failures = index_jobs(INDEX, entries, redis.pcall)
  for i, job in ipairs(next(failures) and jobs or {}) do replies[i] = failures[job.id] or replies[i] end
  return replies
end
