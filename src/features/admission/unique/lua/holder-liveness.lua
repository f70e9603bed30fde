--- @include "broker/lua/membership.lua"
--- @include "features/admission/unique/lua/records.lua"

-- Returns "<delivery tag> <task id>" of the call that holds a unique key. The worker passes this back with the result
-- of its search for that call's message, so that a result for an older message is ignored.
local function token_of(holder) return (holder.tag or '') .. ' ' .. holder.id end

-- An expired revoke still applies to a call that was sent before it (broker/control/queued-revokes.ts).
local function is_revoked(holder)
  if redis.call('ZSCORE', key_revoked(prefix), holder.id) then return true end
  local revoked_at = redis.call('ZSCORE', key_revoke_log(prefix), holder.id)
  return revoked_at and holder.since and tonumber(revoked_at) / 1000000 >= tonumber(holder.since)
end

-- Checks whether the call that holds a unique key (the holder) still exists at `time`. A key is not a lock: it is held
-- only while the holder's message exists or its task is running. The result is one of:
--   'alive'   the message is in `unacked`, or the task is running
--   'ending'  the task is revoked or has expired, but may still be running
--   'gone'    the holder no longer has the key
--   nil       the message is still queued, is on its way to a worker, or was lost; only a search can determine which
-- `is_unsure` is true after a Redis outage, when live workers may look dead because they could not renew their leases.
local function liveness_of(holder, time, is_unsure)
  if holder.early and not is_unsure and not has_lease(members_key, holder.by, time) then
    -- A task that was suspended has a message again, which outlives its worker.
    if not holder.tag or redis.call('HEXISTS', unacked_key, holder.tag) == 0 then return 'gone' end
  end
  local has_expired = holder.expires and holder.expires < time
  if has_expired or is_revoked(holder) then
    -- The task is expired or revoked, so it keeps its unique key only if it is already running. It may be running if it
    -- was acknowledged at its start (`early`), or if its score in `unacked_index` is in the past. A future score means
    -- that the message still waits for its ETA or for a limit.
    local score = holder.tag and redis.call('ZSCORE', index_key, holder.tag)
    return (holder.early or (score and tonumber(score) <= time)) and 'ending' or 'gone'
  end
  if holder.early or (holder.tag and redis.call('HEXISTS', unacked_key, holder.tag) == 1) then return 'alive' end
  return nil
end
