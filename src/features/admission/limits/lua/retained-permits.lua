-- Implements retained permits for `keepOrder`. The first task of a key retains its permit while it is not running:
-- between two attempts, while it is paused, after its worker died, or while it waits for another limit. A retained
-- permit is counted in `running:<limit key>`.
--
--   kept          task id -> the retained permit (records.lua)
--   kept-checks   task ids, scored by when a worker next checks that their message still exists (retained-permits.ts)

--- @include "features/admission/limits/lua/ledger.lua"
--- @include "features/admission/limits/lua/records.lua"

local CHECK_SECONDS = 5

local function read_retained(ledger, id)
  if ledger.has_retained == nil then ledger.has_retained = redis.call('EXISTS', key_retained(ledger.prefix)) == 1 end
  local json = ledger.has_retained and redis.call('HGET', key_retained(ledger.prefix), id)
  return json and decode_retained(json) or nil
end

local function retain_permit(ledger, id, retained)
  if not counter_of(ledger, retained.limit_key).limit.concurrency then return end
  retained.since, ledger.has_retained = now, true
  if redis.call('HSETNX', key_retained(ledger.prefix), id, encode_retained(retained)) == 0 then return end
  redis.call('ZADD', key_retained_checks(ledger.prefix), now_seconds + CHECK_SECONDS, id)
  change_in_use(ledger, retained.limit_key, 1)
end

-- Releases and returns the permit that a task has retained, or returns nil if there is none. If `since` is given, the
-- permit is released only if it was retained at that time.
local function release_retained(ledger, id, since)
  local retained = read_retained(ledger, id)
  if not retained or (since and retained.since ~= since) then return nil end
  redis.call('HDEL', key_retained(ledger.prefix), id)
  redis.call('ZREM', key_retained_checks(ledger.prefix), id)
  change_in_use(ledger, retained.limit_key, -1)
  return retained
end
