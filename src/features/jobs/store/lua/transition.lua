-- The common part of the scripts that change a job's state (../access/transitions.ts). The caller derives the new meta from
-- the ones that it knows. If those are outdated, the script writes nothing, and returns the job's snapshot.
--
-- KEYS   1 meta, 2 legacy meta, 3 pause flag, 4 record, 5 the prefix of the index
-- ARGV   1 the known meta and 2 legacy meta ('' for none), 3 the new meta ('' to keep it), 4 TTL in seconds,
--        5 to 11 the index entry
--- @include "features/jobs/store/lua/index-job.lua"

local META, LEGACY, FLAG, RECORD, INDEX = KEYS[1], KEYS[2], KEYS[3], KEYS[4], KEYS[5]
local KNOWN_META, KNOWN_LEGACY, NEW_META, SECONDS = ARGV[1], ARGV[2], ARGV[3], ARGV[4]

-- A key of the wrong type is read as missing.
local stored = redis.call('MGET', META, LEGACY, FLAG)
local is_known = (stored[1] or '') == KNOWN_META and (stored[2] or '') == KNOWN_LEGACY

-- Returns { meta, legacy meta, flag, { field, value, ... } or Redis' error message }, with '' for the message's value.
local function snapshot()
  local names, fields = redis.pcall('HKEYS', RECORD), {}
  for _, name in ipairs(names) do
    fields[#fields + 1] = name
    fields[#fields + 1] = (name == 'message' or name == 'message_z') and '' or redis.call('HGET', RECORD, name)
  end
  return { stored[1], stored[2], stored[3], names.err or fields }
end

-- Writes the new meta. Without `seconds` it has no TTL.
local function write_meta(seconds)
  if NEW_META == '' then return end
  -- Fails for another program's key, which SET would overwrite.
  if not stored[1] then redis.call('STRLEN', META) end
  if seconds then redis.call('SET', META, NEW_META, 'EX', seconds) else redis.call('SET', META, NEW_META) end
end

-- The meta of a kept job has no TTL, like its record.
local function write_status(is_persistent)
  is_persistent = is_persistent or redis.call('TTL', RECORD) == -1
  write_meta(not is_persistent and math.max(SECONDS, stored[1] and redis.call('TTL', META) or 0))
  index_job(INDEX, 5)
end
