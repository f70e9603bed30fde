-- Reads the entries of `unacked` that one wait list has, in the order in which they are to start. An anchor is a 0 and
-- a field. If the anchor has left the list or has moved far, reading starts again at the front, so none is skipped.
--
-- KEYS  1 wait list, 2 unacked
-- ARGV and reply as in browse-page.lua

--- @include "broker/places/lua/browse-page.lua"

local list_key, unacked_key = KEYS[1], KEYS[2]
local MAX_MOVE = 1000

local function field_of(packed)
  local is_valid, item = pcall(cmsgpack.unpack, packed)
  return is_valid and type(item) == 'table' and type(item[1]) == 'string' and item[1] or ''
end

if page.anchor ~= '' and page.offset > 0 then
  local first = math.max(0, page.offset - MAX_MOVE)
  local around = redis.call('LRANGE', list_key, first, page.offset + MAX_MOVE)
  page.offset = 0
  for i = 1, #around do
    if '0 ' .. field_of(around[i]) == page.anchor then page.offset = first + i end
  end
end

for _, packed in ipairs(redis.call('LRANGE', list_key, page.offset, page.offset + page.max_count - 1)) do
  local field = field_of(packed)
  page.offset, page.anchor, page.scanned = page.offset + 1, '0 ' .. field, page.scanned + 1
  local entry = redis.call('HGET', unacked_key, field)
  local text = entry and without_body(entry)
  if text and is_hit(text) then page.hits[#page.hits + 1] = { page.offset, page.anchor, text } end
  if is_page_full() then break end
end
return page_reply(page.offset >= redis.call('LLEN', list_key))
