-- Checks in a single call whether a worker's periodic maintenance has any work to do, because some Redis providers bill
-- per command.
--
-- KEYS  1 members, 2 paused, 3... the waiting set and the backlog list of each consumed queue
-- Returns { whether any lease has expired, whether any queue is paused, whether messages wait for a limit }.

--- @include "redis/lua/clock.lua"

local has_waiting = false
for i = 3, #KEYS do has_waiting = has_waiting or redis.call('EXISTS', KEYS[i]) == 1 end
return { redis.call('ZCOUNT', KEYS[1], '-inf', now_seconds) > 0, redis.call('EXISTS', KEYS[2]), has_waiting }
