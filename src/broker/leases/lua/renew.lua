-- Extends a worker process's lease (liveness deadline), and refreshes the scores of its messages in `unacked_index`,
-- preserving their order. The scores must never get older than the visibility timeout: once kombu has listed a message
-- as timed out, it restores it even if the score changes. Messages that await validation keep their far-future score.
--
-- KEYS  1 members, 2 member, 3 answers, 4 expiry, 5 unacked_index, 6 held, 7 runners, 8... consumers sets
-- ARGV  1 instance, 2 lease in seconds
-- Returns the `unacked` fields that the worker no longer owns, or nil if it is no longer registered.

--- @include "broker/lua/fence.lua"
--- @include "broker/lua/scores.lua"
--- @include "broker/leases/lua/lease.lua"

local index_key, held_key, runners_key = unpack(KEYS, 5, 7)

if not is_member() then
  -- The process lives, but cannot rejoin while a task blocks its event loop. So the grace of its runs starts anew.
  allow_when_full(runners_key)
  redis.call('ZADD', runners_key, 'XX', '+inf', ARGV[1])
  return nil
end
write_lease(8)
record_renewal(KEYS[2], ARGV[2])

local lost = {}
local held = redis.call('ZRANGE', held_key, 0, -1, 'WITHSCORES')
for i = 1, #held, 2 do
  local field = held[i]
  if is_current(index_key, field, held[i + 1]) then
    if tonumber(held[i + 1]) < MIN_HIDDEN_SCORE then set_owner(index_key, held_key, field, next_score()) end
  else
    redis.call('ZREM', held_key, field)
    lost[#lost + 1] = field
  end
end
redis.call('PERSIST', held_key)
return lost
