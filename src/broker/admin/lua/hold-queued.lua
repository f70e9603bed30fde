-- Atomically moves selected messages from the middle of a list into `unacked`, and makes the calling process their
-- owner.
--
-- Each message is overwritten with a marker, and a single LREM removes all markers, because every LREM scans the list
-- up to its match. On Redis 7.0.15, behind 200,000 messages of 500 bytes, an LREM takes 20 to 36 ms and writing a
-- marker 0.03 ms.
--
-- KEYS  1 answers, 2 unacked, 3 unacked_index, 4 held, 5 member, 6 the list
-- ARGV  1 and 2 for `once`, 3 queue name as JSON, 4 position of the last message when it was read (1 is the oldest),
--       5 number of positions from the first message to the last, 6... for each message, oldest first: its field in
--       `unacked`, the message, and the string to store in `unacked` if that differs (otherwise '')
-- Returns the 1-based indexes of the messages that were still in the list.

--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/hold.lua"
--- @include "broker/lua/membership.lua"
--- @include "broker/lua/once.lua"
--- @include "broker/admin/lua/count-remaining.lua"

local unacked_key, index_key, held_key, member_key, list_key = unpack(KEYS, 2)

return once(function()
  local refusal = refuse_non_member(member_key)
  if refusal then return refusal end
  local hold, write_scores = begin_holds(unacked_key, index_key, held_key)
  local last = count_remaining(list_key, tonumber(ARGV[4]), ARGV[#ARGV - 1])
  if last == 0 then return {} end
  allow_when_full(held_key)

  local part = redis.call('LRANGE', list_key, -last, -math.max(last - tonumber(ARGV[5]) + 1, 1))
  local taken, left, tombstone = {}, #part, ARGV[6]
  for i = 6, #ARGV, 3 do
    local field, message, restorable = ARGV[i], ARGV[i + 1], ARGV[i + 2]
    local at = left
    while at > 0 and part[at] ~= message do at = at - 1 end
    if at > 0 then
      left = at - 1
      redis.call('LSET', list_key, left - last, tombstone)
      hold(restorable == '' and message or restorable, field, ARGV[3])
      taken[#taken + 1] = i / 3 - 1
    end
  end
  write_scores()
  if #taken > 0 then redis.call('LREM', list_key, -#taken, tombstone) end
  return taken
end)
