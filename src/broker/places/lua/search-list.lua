-- Searches a list, newest message first. Senders push at that end and workers pop at the other, so concurrent changes
-- never make the cursor skip an unread message. Reads start small and double, so that a run of large messages hits the
-- page's byte limit early.
--
-- KEYS  1 list    ARGV and reply as in search-page.lua
-- A hit is { number of messages ahead of it in the list, message }.

--- @include "broker/places/lua/search-page.lua"

local list_key = KEYS[1]

local length, at, step, hits = redis.call('LLEN', list_key), tonumber(page.cursor) or 0, 1, {}
while at < length and not is_page_full() do
  for _, message in ipairs(redis.call('LRANGE', list_key, at, at + math.min(step, page.max_count - page.scanned) - 1)) do
    at = at + 1
    if is_hit(message) then hits[#hits + 1] = { length - at, message } end
  end
  step = step * 2
end
return { at < length and tostring(at) or '', page.scanned, hits }
