-- Replaces the far-future score of newly validated messages with the current time, so that Python workers can restore
-- them (see lua/scores.lua). Skips messages that the caller no longer owns.
--
-- KEYS  1 answers, 2 unacked, 3 unacked_index, 4 held
-- ARGV  1 and 2 for `once`, 3 number of fields, 4... the fields, then for each entry that must be replaced: the 1-based
--       position of its field, the new entry

--- @include "redis/lua/chunks.lua"
--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/fence.lua"
--- @include "broker/lua/once.lua"
--- @include "broker/lua/scores.lua"

local unacked_key, index_key, held_key = KEYS[2], KEYS[3], KEYS[4]
local count = tonumber(ARGV[3])
if count == 0 then return {} end

return once(function()
  allow_when_full(held_key)
  local fields, scored = { unpack(ARGV, 4, 3 + count) }, {}
  local owned = owns_each(index_key, held_key, fields)
  for i = 4 + count, #ARGV, 2 do
    local position = tonumber(ARGV[i])
    if owned[position] then redis.call('HSET', unacked_key, fields[position], ARGV[i + 1]) end
  end
  for i, field in ipairs(fields) do
    local n = #scored
    if owned[i] then scored[n + 1], scored[n + 2] = next_score(), field end
  end
  call_in_chunks('ZADD', index_key, scored)
  call_in_chunks('ZADD', held_key, scored)
  return {}
end)
