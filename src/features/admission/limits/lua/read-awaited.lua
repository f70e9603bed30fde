-- Lists one page of the tasks that have retained a permit, and whose message is not known to be in `unacked`.
--
-- KEYS  1 kept, 2 unacked    ARGV  1 cursor
-- Returns { next cursor, { task id, ... } }.

--- @include "features/admission/limits/lua/records.lua"

local cursor, page = unpack(redis.call('HSCAN', KEYS[1], ARGV[1], 'COUNT', 500))
local ids = {}
for i = 1, #page, 2 do
  local field = decode_retained(page[i + 1]).field
  if not field or redis.call('HEXISTS', KEYS[2], field) == 0 then ids[#ids + 1] = page[i] end
end
return { cursor, ids }
