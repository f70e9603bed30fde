-- Reads the entries of `unacked` that a sorted set lists, by ascending score. An anchor is a score and a field. Scores
-- are only ever raised, so an entry may be read twice, but none is skipped.
--
-- For `unacked_index` itself, reads the entries that workers have taken: those whose score is not in the future. One
-- minute of slack allows for clock skew on Python workers.
--
-- KEYS  1 parked:<queue>, waiting:<queue> or unacked_index, 2 unacked_index, 3 unacked
-- ARGV and reply as in browse-page.lua

--- @include "redis/lua/clock.lua"
--- @include "broker/lua/fence.lua"
--- @include "broker/places/lua/browse-page.lua"

local set_key, index_key, unacked_key = KEYS[1], KEYS[2], KEYS[3]
local size = redis.call('ZCOUNT', set_key, '-inf', set_key == index_key and now_seconds + 60 or '+inf')

local last_score, last_field = string.match(page.anchor, '^(%S+) (.*)$')
if tonumber(last_score) then
  local is_in_place = redis.call('ZSCORE', set_key, last_field) == last_score
  page.offset = is_in_place and redis.call('ZRANK', set_key, last_field) + 1
    or redis.call('ZCOUNT', set_key, '-inf', '(' .. last_score)
end

local last = math.min(page.offset + page.max_count, size) - 1
local listed = page.offset <= last and redis.call('ZRANGE', set_key, page.offset, last, 'WITHSCORES') or {}
for i = 1, #listed, 2 do
  local field, score = listed[i], listed[i + 1]
  page.offset, page.anchor, page.scanned = page.offset + 1, score .. ' ' .. field, page.scanned + 1
  local entry = is_current(index_key, field, score) and redis.call('HGET', unacked_key, field)
  local text = entry and without_body(entry)
  if text and is_hit(text) then page.hits[#page.hits + 1] = { page.offset, page.anchor, text } end
  if is_page_full() then break end
end
return page_reply(page.offset >= size)
