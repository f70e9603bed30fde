-- Counts the messages in one wait list.
--
-- KEYS  1 the wait list, 2 waiting:<queue>
-- Returns their number.

--- @include "features/admission/limits/lua/stale-items.lua"

local length = redis.call('LLEN', KEYS[1])
return length - count_stale(KEYS[1], KEYS[2], length)
