-- Reads a queue's list in the order in which workers take its messages. No message that stays in the list is skipped,
-- however many are taken between two calls. If the anchor itself is gone, reading starts again at the front.
--
-- KEYS  1 list    ARGV and reply as in browse-page.lua

--- @include "broker/places/lua/browse-page.lua"
--- @include "broker/places/lua/list-position.lua"

local list_key = KEYS[1]
local length = redis.call('LLEN', list_key)

if page.anchor ~= '' then
  local found
  page.offset, found = find_position(list_key, length, page.offset, page.anchor)
  if not found and page.offset > 0 then return page_reply(false) end
end

local text
while page.offset < length and (page.scanned == 0 or not is_page_full()) do
  for _, message in ipairs(read_from(list_key, length, page.offset, 1, page.max_count - page.scanned)) do
    text, page.offset, page.scanned = without_body(message), page.offset + 1, page.scanned + 1
    if is_hit(text) then page.hits[#page.hits + 1] = { page.offset, anchor_of(text), text } end
  end
end
if text then page.anchor = anchor_of(text) end
return page_reply(page.offset >= length)
