-- The records of runs that were acknowledged early (leases/run-records.ts). `runners` lists an instance while its
-- `run-records` hash exists.

local RECORD_SECONDS = 7 * 86400

-- Writes records, given as name, entry, name, entry... Workers delete both keys `RECORD_SECONDS` after their last write,
-- as expire-later.lua describes. The script must have written before, so that a full Redis lets this pass.
local function record_runs(runners_key, expiry_key, records_key, instance, records)
  if #records == 0 then return end
  local expires_at = redis.call('TIME')[1] + RECORD_SECONDS
  redis.call('HSET', records_key, unpack(records))
  redis.call('ZADD', runners_key, '+inf', instance)
  redis.call('ZADD', expiry_key, expires_at, records_key, expires_at, runners_key)
end

-- Removes an instance from `runners` if it has no record left.
local function unlist_if_empty(runners_key, expiry_key, records_key, instance)
  if redis.call('EXISTS', records_key) == 1 then return end
  redis.call('ZREM', runners_key, instance)
  redis.call('ZREM', expiry_key, records_key)
  if redis.call('EXISTS', runners_key) == 0 then redis.call('ZREM', expiry_key, runners_key) end
end

local function delete_runs(runners_key, expiry_key, records_key, instance, ...)
  redis.call('HDEL', records_key, ...)
  unlist_if_empty(runners_key, expiry_key, records_key, instance)
end

-- Returns the field of `answers:<instance>` that names who has taken a record from its instance.
local function taker_field(name)
  return 'lost:' .. name
end

-- Returns for each of these records who has taken it, or false.
local function takers_of(answers_key, names)
  local fields = {}
  for i, name in ipairs(names) do fields[i] = taker_field(name) end
  return redis.call('HMGET', answers_key, unpack(fields))
end
