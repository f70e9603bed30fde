--- @include "redis/lua/full-memory.lua"

-- The records of runs that were acknowledged early (leases/run-records.ts). `runners` lists an instance exactly while
-- its `run-records` hash exists.

local RECORD_SECONDS = 7 * 86400

-- Writes a record. Workers delete both keys `RECORD_SECONDS` after their last write, as expire-later.lua describes.
local function record_run(runners_key, expiry_key, records_key, instance, name, entry)
  local expires_at = redis.call('TIME')[1] + RECORD_SECONDS
  allow_when_full(runners_key)
  redis.call('HSET', records_key, name, entry)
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

local function delete_run(runners_key, expiry_key, records_key, instance, name)
  redis.call('HDEL', records_key, name)
  unlist_if_empty(runners_key, expiry_key, records_key, instance)
end

-- Returns the field of `answers:<instance>` that names who has taken a record from its instance.
local function taker_field(name)
  return 'lost:' .. name
end
