-- Claims messages: removes them from the inboxes (a worker's private lists for blocking pops) after the worker has
-- received them (holding/claim.ts). A message that is already acknowledged is deleted, or becomes a run record. Any
-- other message moves into `unacked`.
--
-- KEYS  1 answers, 2 unacked, 3 unacked_index, 4 held, 5 member, 6 runners, 7 expiry, 8 run-records, then each message's
--       inbox, then the consumed lists
-- ARGV  1 and 2 for `once`, 3 number of messages, 4... for each: the message, its queue name as JSON, and either its
--       field and a spare one in case that is in use, or if it is acknowledged, '' and its record's name or ''.
--       Last, the instance
-- Returns { number of messages left in the lists, then for each message: 0 if another worker requeued it, 1 if it was
-- claimed, 2 if it was claimed under the spare field }.

--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/hold.lua"
--- @include "broker/lua/membership.lua"
--- @include "broker/lua/once.lua"
--- @include "broker/lua/run-records.lua"

local unacked_key, index_key, held_key, member_key = KEYS[2], KEYS[3], KEYS[4], KEYS[5]
local count = tonumber(ARGV[3])

return once(function()
  local refusal = refuse_non_member(member_key)
  if refusal then return refusal end
  local hold, write_scores = begin_holds(unacked_key, index_key, held_key)
  allow_when_full(held_key)

  local reply, records = { 0 }, {}
  for i = 1, count do
    local message, queue_json, field, spare = unpack(ARGV, 4 * i, 4 * i + 3)
    local outcome = redis.call('LREM', KEYS[8 + i], -1, message)
    if outcome == 1 and field ~= '' then
      if redis.call('HEXISTS', unacked_key, field) == 1 then field, outcome = spare, 2 end
      hold(message, field, queue_json)
    elseif outcome == 1 and spare ~= '' then
      records[#records + 1], records[#records + 2] = spare, entry_of(message, queue_json)
    end
    reply[i + 1] = outcome
  end
  write_scores()
  record_runs(KEYS[6], KEYS[7], KEYS[8], ARGV[#ARGV], records)

  for i = 9 + count, #KEYS do
    local length = redis.pcall('LLEN', KEYS[i])
    if type(length) == 'number' then reply[1] = reply[1] + length end
  end
  return reply
end)
