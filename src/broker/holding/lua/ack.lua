-- Acknowledges a chunk of messages by deleting them from `unacked`. Some may become run records in the same call.
--
-- KEYS  1 answers, 2 unacked, 3 unacked_index, 4 held, and with records: 5 runners, 6 expiry, 7 run-records
-- ARGV  1 and 2 for `once`, 3... fields, and with records: for each field its record's name or '', then the instance
-- Returns the 1-based positions of the fields that the caller no longer owns. Their entries are left unchanged.

--- @include "broker/lua/fence.lua"
--- @include "broker/lua/once.lua"
--- @include "broker/lua/run-records.lua"

local unacked_key, index_key, held_key, runners_key, expiry_key, records_key = unpack(KEYS, 2)
local count = records_key and (#ARGV - 3) / 2 or #ARGV - 2

return once(function()
  local fields, ours, lost, recorded, names = { unpack(ARGV, 3, 2 + count) }, {}, {}, {}, {}
  for i, is_owned in ipairs(owns_each(index_key, held_key, fields)) do
    if is_owned then
      ours[#ours + 1] = fields[i]
      local name = ARGV[2 + count + i]
      if name and name ~= '' then recorded[#recorded + 1], names[#names + 1] = fields[i], name end
    else
      lost[#lost + 1] = i
      redis.call('ZREM', held_key, fields[i])
    end
  end
  local records = {}
  for i, entry in ipairs(#recorded > 0 and redis.call('HMGET', unacked_key, unpack(recorded)) or {}) do
    if entry then records[#records + 1], records[#records + 2] = names[i], entry end
  end
  if #ours > 0 then delete_entries(unacked_key, index_key, held_key, unpack(ours)) end
  record_runs(runners_key, expiry_key, records_key, ARGV[#ARGV], records)
  return lost
end)
