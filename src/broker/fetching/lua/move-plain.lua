-- Moves the next message of a list to an inbox, as a blocking pop does, unless the message needs a position. Redis runs
-- this script as soon as the peek before it on the same connection returns (fetching/blocking-waits.ts).
--
-- KEYS  1 the list, 2 the inbox, 3 member
-- ARGV  1 messages that need a position (JSON), 2 the queue name as JSON
-- Returns the message, 0 if the list is empty, or 1 if the message is left to take.lua.

--- @include "broker/fetching/lua/treatment.lua"

local list_key, inbox_key, member_key = KEYS[1], KEYS[2], KEYS[3]

local message = redis.call('LINDEX', list_key, -1)
if not message then return 0 end
local numbering = cjson.decode(ARGV[1])
local queue = numbering.queues[ARGV[2]]
-- No worker would recover the inbox of an instance that is no longer registered.
if not queue or treatment_of(numbering, queue, message) or redis.call('EXISTS', member_key) == 0 then return 1 end
return redis.call('LMOVE', list_key, inbox_key, 'RIGHT', 'LEFT')
