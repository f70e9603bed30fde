-- Searches the entries of `unacked`.
--
-- KEYS  1 unacked, 2 unacked_index (unused)    ARGV and reply as in search-page.lua
-- A hit is { field, entry }.

--- @include "broker/places/lua/search-page.lua"

local cursor, hits = page.cursor == '' and '0' or page.cursor, {}
repeat
  local entries
  cursor, entries = unpack(redis.call('HSCAN', KEYS[1], cursor, 'COUNT', 20))
  for i = 1, #entries, 2 do
    if is_hit(entries[i + 1]) then hits[#hits + 1] = { entries[i], entries[i + 1] } end
  end
until cursor == '0' or is_page_full()
return { cursor == '0' and '' or cursor, page.scanned, hits }
