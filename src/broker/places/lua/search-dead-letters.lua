-- Searches the dead letters, newest first.
--
-- KEYS  1 dead letter stream    ARGV and reply as in search-page.lua
-- A hit is { id, { field, value, ... } }.

--- @include "broker/places/lua/search-page.lua"

local cursor, hits = page.cursor, {}
repeat
  local from = cursor == '' and '+' or '(' .. cursor
  local entries = redis.call('XREVRANGE', KEYS[1], from, '-', 'COUNT', math.min(page.scanned + 1, 20))
  cursor = #entries == 0 and '' or entries[#entries][1]
  for _, entry in ipairs(entries) do
    if is_hit(table.concat(entry[2])) then hits[#hits + 1] = entry end
  end
until cursor == '' or is_page_full()
return { cursor, page.scanned, hits }
