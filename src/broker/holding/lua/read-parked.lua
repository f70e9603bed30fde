-- KEYS  1 parked, 2 consumers    ARGV  1 most fields
-- Returns { the living instances that consume the queue, how many messages are parked, their fields, soonest first }.

--- @include "redis/lua/clock.lua"

local parked_key, consumers_key = KEYS[1], KEYS[2]
return {
  redis.call('ZRANGEBYSCORE', consumers_key, '(' .. now_seconds, '+inf'),
  redis.call('ZCARD', parked_key),
  redis.call('ZRANGE', parked_key, 0, tonumber(ARGV[1]) - 1),
}
