-- Lists the unique keys that are currently held.
--
-- KEYS   as in records.lua
-- ARGV   2 approximate maximum number of keys
-- Reply  { key, the holder's task id, ... }
--- @include "features/admission/unique/lua/records.lua"

local found, cursor = {}, '0'
repeat
  local page = redis.call('HSCAN', holders_key, cursor, 'COUNT', 100)
  cursor = page[1]
  for i = 1, #page[2], 2 do
    if string.sub(page[2][i], 1, 1) ~= ':' then
      found[#found + 1] = page[2][i]
      found[#found + 1] = (decode(page[2][i + 1]) or {}).id or '?'
    end
  end
until cursor == '0' or #found >= ARGV[2] * 2
return found
