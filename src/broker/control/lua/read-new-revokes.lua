-- Reads one page of the revokes that were stored after a position in the log, and are still in force (revoke-feed.ts).
--
-- KEYS  1 revoke-log, 2 revoked, 3 revoked-stamps
-- ARGV  1 the position
-- Returns nil if that is the end of the log, or
--   { the end of the page, the end of the log, { id, seconds until it expires, ... }, { stamp, seconds, ... } }.

local PAGE = 1000
local after = ARGV[1]
local last = redis.call('ZRANGE', KEYS[1], -1, -1, 'WITHSCORES')[2] or '0'
if tonumber(last) == tonumber(after) then return false end
-- The log ends before the position if Redis has lost data.
if tonumber(last) < tonumber(after) then after = '0' end

local page = redis.call('ZRANGEBYSCORE', KEYS[1], '(' .. after, '+inf', 'WITHSCORES', 'LIMIT', 0, PAGE)
-- clock.lua is not included, because it would also read the time for the usual call, which finds nothing.
local now_seconds = tonumber(redis.call('TIME')[1])

local function in_force(key)
  local found = {}
  for i = 1, #page, 2 do
    local seconds = tonumber(redis.call('ZSCORE', key, page[i]) or 0) - now_seconds
    if seconds > 0 then
      found[#found + 1] = page[i]
      found[#found + 1] = tostring(seconds)
    end
  end
  return found
end

return { page[#page] or last, last, in_force(KEYS[2]), in_force(KEYS[3]) }
