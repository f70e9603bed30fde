-- Checks in a single call whether a worker's periodic maintenance has any work to do, because some Redis providers bill
-- per command.
--
-- KEYS  1 members, 2 paused, 3 quarantine-trimmed, 4 python-queues, 5 runners,
--       6... the waiting set and the backlog list of each consumed queue
-- Returns { whether any lease has expired, whether any queue is paused, whether messages wait for a limit,
--           the number of trimmed dead letters that the caller must log, their number since the count began,
--           whether a Python worker has ever been seen, whether there are run records }.

--- @include "redis/lua/clock.lua"
--- @include "redis/lua/full-memory.lua"

local has_waiting = false
for i = 6, #KEYS, 2 do has_waiting = has_waiting or redis.call('EXISTS', KEYS[i], KEYS[i + 1]) > 0 end

local trimmed = redis.call('HMGET', KEYS[3], 'total', 'logged')
local total, logged = tonumber(trimmed[1] or 0), tonumber(trimmed[2] or 0)
if total ~= logged then
  allow_when_full(KEYS[3])
  redis.call('HSET', KEYS[3], 'logged', total)
end
local has_expired = redis.call('ZCOUNT', KEYS[1], '-inf', now_seconds) > 0
local function exists(i) return redis.call('EXISTS', KEYS[i]) end
return { has_expired, exists(2), has_waiting, total - logged, total, exists(4), exists(5) }
