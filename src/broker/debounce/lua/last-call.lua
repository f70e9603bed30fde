-- Shared helper that reads the latest call for a debounce name.
--
-- KEYS   1 debounce:<name>, 2 parked:<queue>, 3 unacked_index, 4 revoked
--- @include "broker/lua/fence.lua"

-- Returns the latest call, or nil if there is none. A revoked call also gives nil, so that a later call is not revoked
-- with it. `since` is the time of the first call in the series. `is_parked` is false once the message has left the
-- `parked` set.
local function last_call()
  local id, tag, since, due = unpack(redis.call('HMGET', KEYS[1], 'id', 'tag', 'since', 'due'))
  if not id or not tag or redis.call('ZSCORE', KEYS[4], id) then return nil end
  return { id = id, tag = tag, since = since, due = tonumber(due), is_parked = owns(KEYS[3], KEYS[2], tag) }
end
