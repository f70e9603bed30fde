-- Lists a queue's parked messages (those that wait in Redis for their ETA), and the workers that consume the queue.
--
-- KEYS  1 parked, 2 consumers    ARGV  1 maximum number of fields
-- Returns { ids of the live worker processes, number of parked messages, their `unacked` fields in ETA order }.

--- @include "redis/lua/clock.lua"
--- @include "broker/lua/membership.lua"

local parked_key, consumers_key = KEYS[1], KEYS[2]
return {
  with_lease(consumers_key, now_seconds),
  redis.call('ZCARD', parked_key),
  redis.call('ZRANGE', parked_key, 0, tonumber(ARGV[1]) - 1),
}
