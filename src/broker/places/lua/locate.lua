-- Determines whether messages in `unacked` wait for an ETA ('parked'), wait for a limit ('limited') or belong to a
-- worker ('held'), by finding the set that owns each (lua/fence.lua).
--
-- KEYS  1 unacked_index, 2 members, 3... for each message parked:<queue> and waiting:<queue>
-- ARGV  1 prefix of the held:<instance> keys, 2... fields
-- Returns for each message { one of those three words, score, worker's instance id or nil }, or nil if it no longer
-- exists.

--- @include "broker/lua/scores.lua"

local index_key, held_prefix = KEYS[1], ARGV[1]
local members = redis.call('ZRANGE', KEYS[2], 0, -1)

local function locate(field, parked_key, waiting_key)
  local score = redis.call('ZSCORE', index_key, field)
  if not score then return false end
  if redis.call('ZSCORE', parked_key, field) == score then return { 'parked', score } end
  if redis.call('ZSCORE', waiting_key, field) == score then return { 'limited', score } end
  local since = tonumber(score) < MIN_HIDDEN_SCORE and score or string.format('%.6f', score / 1e6)
  for _, instance in ipairs(members) do
    if redis.call('ZSCORE', held_prefix .. instance, field) == score then return { 'held', since, instance } end
  end
  return { 'held', since }
end

local places = {}
for i = 1, #ARGV - 1 do places[i] = locate(ARGV[i + 1], KEYS[2 * i + 1], KEYS[2 * i + 2]) end
return places
