-- Returns the number of live celeriac worker processes, other than the caller, that consume a queue.
--
-- KEYS  1 consumers    ARGV  1 the caller's instance id, or ''

--- @include "redis/lua/clock.lua"
--- @include "broker/lua/membership.lua"

local living = #with_lease(KEYS[1], now_seconds)
return has_lease(KEYS[1], ARGV[1], now_seconds) and living - 1 or living
