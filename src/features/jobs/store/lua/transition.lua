-- The common part of the scripts for a job's way from its arrival to its end (../access/transitions.ts). Each serves a
-- chunk of jobs, and changes the index with one command for each set.
--
-- KEYS, ARGV   for each job as in known-job.lua, joined as in redis/lua/calls.lua
--- @include "redis/lua/calls.lua"
--- @include "features/jobs/store/lua/known-job.lua"
--- @include "features/jobs/store/lua/index-job.lua"

local INDEX = KEYS[5]
local jobs = read_metas(read_calls(job_at))

-- Returns the keys that the jobs have at these positions.
local function keys_at(first, last)
  local keys, n = {}, 0
  for _, job in ipairs(jobs) do
    for at = first, last do
      n = n + 1
      keys[n] = KEYS[job.key + at - 1]
    end
  end
  return keys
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
