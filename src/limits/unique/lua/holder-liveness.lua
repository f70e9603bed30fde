--- @include "limits/unique/lua/records.lua"

-- Identifies one message of a holder in the verdict of a search.
local function token_of(holder) return (holder.tag or '') .. ' ' .. holder.id end

-- A key is not a lock: a holder has it only while its message or its run exists. Returns
--   'alive'
--   'ending'  it is revoked or has expired, but may be running
--   'gone'
--   'unseen'  its message is in a list or an inbox, or it was lost: only a search can tell
-- `is_unsure`: Redis was away, so the leases of living workers may have run out.
local function life_of(holder, is_unsure)
  if holder.early then
    local lease = redis.call('ZSCORE', KEYS[3], holder.by)
    if not is_unsure and (not lease or tonumber(lease) <= clock) then return 'gone' end
  end
  local has_expired = holder.expires and holder.expires < clock
  if has_expired or redis.call('ZSCORE', key_revoked(prefix), holder.id) then
    -- A score in the future belongs to a message that waits for its ETA or a limit.
    local score = holder.tag and redis.call('ZSCORE', KEYS[2], holder.tag)
    return (holder.early or (score and tonumber(score) <= clock)) and 'ending' or 'gone'
  end
  return (holder.early or (holder.tag and redis.call('HEXISTS', KEYS[1], holder.tag) == 1)) and 'alive' or 'unseen'
end
