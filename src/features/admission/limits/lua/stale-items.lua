-- The item of a message that was revoked, replaced or purged stays in its wait list until it reaches the front. Reports
-- must not count it.

--- @include "features/admission/limits/lua/records.lua"

-- How many items of one wait list are checked.
local MAX_CHECKED = 1000

-- Returns how many of the first `count` items of a wait list are stale, and how many were checked.
local function count_stale(list_key, waiting_key, count)
  if count <= 0 then return 0, 0 end
  local fields, stale = {}, 0
  for i, packed in ipairs(redis.call('LRANGE', list_key, 0, math.min(count, MAX_CHECKED) - 1)) do
    fields[i] = decode_item(packed).field
  end
  if #fields == 0 then return 0, 0 end
  for _, score in ipairs(redis.call('ZMSCORE', waiting_key, unpack(fields))) do
    if not score then stale = stale + 1 end
  end
  return stale, #fields
end
