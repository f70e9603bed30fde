-- Searches the entries of `unacked` whose score is not in the future. This covers all held messages, but parked and
-- limited messages only if they are overdue. One minute of slack allows for clock skew on Python workers.
--
-- KEYS  1 unacked, 2 unacked_index    ARGV and reply as in search-page.lua
-- A hit is { field, entry }.

--- @include "redis/lua/clock.lua"
--- @include "broker/places/lua/search-page.lua"

local unacked_key, index_key = KEYS[1], KEYS[2]

local taken, at, hits = redis.call('ZCOUNT', index_key, '-inf', now_seconds + 60), tonumber(page.cursor) or 0, {}
for _, field in ipairs(at < taken and redis.call('ZRANGE', index_key, at, math.min(at + page.max_count, taken) - 1) or {}) do
  if is_page_full() then break end
  at = at + 1
  local entry = redis.call('HGET', unacked_key, field)
  if entry and is_hit(entry) then hits[#hits + 1] = { field, entry } end
end
return { at < taken and tostring(at) or '', page.scanned, hits }
