-- Lists the parked messages and the live consumers of a queue.
--
-- KEYS  1 parked, 2 consumers    ARGV  1 maximum number of fields
-- Returns { live instances that consume the queue, number of parked messages, their fields in ETA order }.

--- @include "redis/lua/clock.lua"

local parked_key, consumers_key = KEYS[1], KEYS[2]
return {
  redis.call('ZRANGEBYSCORE', consumers_key, '(' .. now_seconds, '+inf'),
  redis.call('ZCARD', parked_key),
  redis.call('ZRANGE', parked_key, 0, tonumber(ARGV[1]) - 1),
}
