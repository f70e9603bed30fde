-- Checks the retained permits (`keepOrder`) that are due for a check. A permit is valid if its task's message is still
-- in `unacked` under the recorded field.
--
-- KEYS  1 kept, 2 kept-checks, 3 unacked
-- ARGV  1 prefix, 2... task id, `since` and field of each message that the caller has located
-- Returns { task id, `since`, queue, ... } for the permits whose message the caller must search for.

--- @include "limits/lua/retained-permits.lua"
--- @include "redis/lua/full-memory.lua"

local kept_key, checks_key, unacked_key = KEYS[1], KEYS[2], KEYS[3]
allow_when_full(kept_key)

local function read_place(id)
  local text = redis.call('HGET', kept_key, id)
  return text and cjson.decode(text)
end

for i = 2, #ARGV, 3 do
  local place = read_place(ARGV[i])
  if place and place.since == ARGV[i + 1] then
    place.field, place.in_line = ARGV[i + 2], nil
    redis.call('HSET', kept_key, ARGV[i], cjson.encode(place))
  end
end
if #ARGV > 1 then return {} end

-- Returns true if the permit's message is still in `unacked`. A message that joined a wait list without reclaiming its
-- permit does not count, because it would wait forever for its own permit.
local function is_sound(place)
  if not place.field or redis.call('HEXISTS', unacked_key, place.field) == 0 then return false end
  return place.in_line or not redis.call('ZSCORE', key_waiting(prefix, place.q), place.field)
end

local doubtful = {}
for _, id in ipairs(redis.call('ZRANGEBYSCORE', checks_key, '-inf', now, 'LIMIT', 0, 1000)) do
  local place = read_place(id)
  if not place then
    redis.call('ZREM', checks_key, id)
  else
    redis.call('ZADD', checks_key, now_seconds + CHECK_SECONDS, id)
    local n = #doubtful
    if not is_sound(place) then doubtful[n + 1], doubtful[n + 2], doubtful[n + 3] = id, place.since, place.q end
  end
end
return doubtful
