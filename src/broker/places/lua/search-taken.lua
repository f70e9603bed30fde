-- Searches the messages in `unacked` that workers have taken: those whose score is not in the future, and those with
-- the far-future score of an unvalidated message. Messages that wait for an ETA or a limit are included only if they
-- are overdue. One minute of slack allows for clock skew on Python workers.
--
-- KEYS  1 unacked, 2 unacked_index    ARGV and reply as in search-page.lua
-- A hit is { field, entry }.

--- @include "broker/lua/scores.lua"
--- @include "broker/places/lua/search-page.lua"

local unacked_key, index_key = KEYS[1], KEYS[2]

local visible = redis.call('ZCOUNT', index_key, '-inf', now_seconds + 60)
local taken, at, hits = visible + redis.call('ZCOUNT', index_key, MIN_HIDDEN_SCORE, '+inf'), tonumber(page.cursor) or 0, {}
while at < taken and not is_page_full() do
  -- `at` counts through two ranges of `unacked_index`: first the `visible` messages with the lowest scores, then the
  -- messages that await validation, which have the highest. The latter are addressed with negative ranks, counted from
  -- the end, which skips the future ETA messages in between.
  local rank = at < visible and at or at - taken
  local field = redis.call('ZRANGE', index_key, rank, rank)[1]
  at = at + 1
  local entry = redis.call('HGET', unacked_key, field)
  if entry and is_hit(entry) then hits[#hits + 1] = { field, entry } end
end
return { at < taken and tostring(at) or '', page.scanned, hits }
