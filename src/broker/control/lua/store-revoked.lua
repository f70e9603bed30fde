-- Stores revoked task ids or stamps. Removes expired members, and the oldest members if the set is too large.
--
-- KEYS  1 revoked or revoked-stamps, 2 the sorted set that schedules keys for deletion (broker/lua/expire-later.lua),
--       3 revoke-log (queued-revokes.ts)
-- ARGV  1 seconds to keep a revoke, 2 maximum set size, 3... pairs: member, seconds since it was revoked
-- Returns how many revokes that were still in force it has removed.

--- @include "redis/lua/clock.lua"
--- @include "broker/lua/expire-later.lua"
--- @include "broker/control/lua/append-capped.lua"

local revoked_key, kept_until = KEYS[1], now_seconds + tonumber(ARGV[1])

expire_later(KEYS[2], revoked_key, kept_until)
redis.call('ZREMRANGEBYSCORE', revoked_key, '-inf', now_seconds)
local members = {}
for i = 3, #ARGV, 2 do
  members[#members + 1] = ARGV[i]
  local forgotten_at = kept_until - tonumber(ARGV[i + 1])
  if forgotten_at > now_seconds then redis.call('ZADD', revoked_key, 'GT', forgotten_at, ARGV[i]) end
end
local surplus = redis.call('ZCARD', revoked_key) - tonumber(ARGV[2])
if surplus > 0 then redis.call('ZREMRANGEBYRANK', revoked_key, 0, surplus - 1) end
append_capped(KEYS[3], members, tonumber(ARGV[2]))
return math.max(surplus, 0)
