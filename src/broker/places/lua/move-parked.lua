-- Gives a parked message another ETA, if it is still parked and unchanged. With `keepOrder`, the ETA is also the message's
-- position, so its record as unsorted moves too.
--
-- KEYS  1 unacked, 2 unacked_index, 3 parked:<queue>, 4 unsorted:<queue>, 5 unsorted-steps:<queue>
-- ARGV  1 prefix, 2 field, 3 the entry without its body, 4 the new entry without its body, 5 the ETA in Unix milliseconds
-- Returns 1, or 0 if nothing was changed.

--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/fence.lua"
--- @include "broker/fetching/lua/numbering.lua"
--- @include "broker/places/lua/message-body.lua"

local unacked_key, index_key, parked_key, unsorted_key, steps_key = unpack(KEYS)
local own, field, eta = ARGV[1], ARGV[2], ARGV[5] * 1000

local function find_record(position)
  for _, member in ipairs(redis.call('ZRANGEBYSCORE', unsorted_key, position_text(position), position_text(position))) do
    if read_unsorted(own, member) == field then return member end
  end
end

local function repositioned(message)
  local former = position_of(message)
  local record = former and find_record(former)
  if not record then return message end
  redis.call('ZREM', unsorted_key, record)
  local position = position_at({ unsortedKey = unsorted_key }, math.min(eta, MAX_POSITION))
  redis.call('ZADD', unsorted_key, position_text(position), record)
  for step = 0, MAX_STEP do
    if redis.call('ZREM', steps_key, step_label(step, former)) == 1 then
      redis.call('ZADD', steps_key, 0, step_label(step, position))
    end
  end
  return with_position(message, position)
end

allow_when_full(unacked_key)
local entry = owns(index_key, parked_key, field) and redis.call('HGET', unacked_key, field)
if not entry or without_body(entry) ~= ARGV[3] then return 0 end
redis.call('HSET', unacked_key, field, '[' .. repositioned(string.sub(with_body_of(entry, ARGV[4]), 2)))
set_owner(index_key, parked_key, field, string.format('%.3f', ARGV[5] / 1000))
return 1
