-- Acknowledges a chunk of messages by deleting them from `unacked`.
--
-- KEYS  1 answers, 2 unacked, 3 unacked_index, 4 held    ARGV  1 and 2 for `once`, 3... fields
-- Returns the 1-based positions of the fields that the caller no longer owns. Their entries are left unchanged.

--- @include "broker/lua/fence.lua"
--- @include "broker/lua/once.lua"

local unacked_key, index_key, held_key = KEYS[2], KEYS[3], KEYS[4]

return once(function()
  local fields, ours, lost = { unpack(ARGV, 3) }, {}, {}
  for i, is_owned in ipairs(owns_each(index_key, held_key, fields)) do
    if is_owned then
      ours[#ours + 1] = fields[i]
    else
      lost[#lost + 1] = i
      redis.call('ZREM', held_key, fields[i])
    end
  end
  if #ours > 0 then delete_entries(unacked_key, index_key, held_key, unpack(ours)) end
  return lost
end)
