--- @include "redis/lua/clock.lua"
--- @include "broker/fetching/lua/hints.lua"

-- Returns a message's ETA in Unix microseconds if it is in the future, otherwise nil. The result only affects the chunk
-- size and the message's position: the worker checks the ETA again before it delays a message. It is therefore enough to
-- parse the ISO 8601 format that Python writes, and to compare with the Redis clock.
local function future_eta(message)
  local eta = string_after(message, '"eta":')
  if not eta then return nil end
  local year, month, day, hour, minute, second, zone = string.match(eta, '^(%d%d%d%d)-(%d%d)-(%d%d)T(%d%d):(%d%d):(%d%d)(.*)$')
  if not year then return nil end
  -- Compute the days since 1970. Years are treated as starting in March, so that the leap day comes last.
  month = (month + 9) % 12
  year = month > 9 and year - 1 or year + 0
  local days = 365 * year + math.floor(year / 4) - math.floor(year / 100) + math.floor(year / 400)
    + math.floor((153 * month + 2) / 5) + day - 719469
  local sign, zone_hours, zone_minutes = string.match(zone, '([+-])(%d%d):?(%d%d)')
  local offset = sign and (sign .. zone_hours) * 3600 + (sign .. zone_minutes) * 60 or 0
  local fraction = tonumber(string.match(zone, '^%.%d+') or 0)
  local micros = (days * 86400 + hour * 3600 + minute * 60 + second - offset) * 1000000 + math.floor(fraction * 1000000 + 0.5)
  return micros > now_seconds * 1000000 + now_micros and micros or nil
end
