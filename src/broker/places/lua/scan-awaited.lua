-- Reads one page of the tasks that a queue's suspended messages await. It deletes the records of messages that are no
-- longer parked. suspend.lua writes such a record again.
--
-- KEYS  1 awaited:<queue>, 2 unacked_index, 3 parked:<queue>
-- ARGV  1 cursor, 2 page size
-- Returns { the next cursor, { field, ids as JSON, ... } }.

--- @include "broker/lua/fence.lua"

local cursor, flat = unpack(redis.call('HSCAN', KEYS[1], ARGV[1], 'COUNT', ARGV[2]))
local fields, found = {}, {}
for i = 1, #flat, 2 do fields[#fields + 1] = flat[i] end
if #fields == 0 then return { cursor, found } end

for i, is_parked in ipairs(owns_each(KEYS[2], KEYS[3], fields)) do
  if is_parked then
    found[#found + 1] = fields[i]
    found[#found + 1] = flat[2 * i]
  else
    redis.call('HDEL', KEYS[1], fields[i])
  end
end
return { cursor, found }
