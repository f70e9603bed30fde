--- @include "redis/lua/clock.lua"
--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/expire-later.lua"

-- Returns false once another process has begun to requeue the instance's messages. It may die before it deregisters the
-- instance, which would then go on with messages that it no longer has.
--
-- KEYS and ARGV as for `write_lease`
local function is_member()
  return redis.call('ZSCORE', KEYS[1], ARGV[1]) and redis.call('HEXISTS', KEYS[2], 'recovering') == 0
end

-- Records when and on which server the lease was written, from which readers detect outages (outage-traces.ts).
local function record_renewal(member_key, lease_seconds)
  local node, before = unpack(redis.call('HMGET', member_key, 'node', 'renewed'))
  if not node then return end
  if before and now_seconds - tonumber(before) > tonumber(lease_seconds) then
    redis.call('HSET', member_key, 'gap', before .. ' ' .. now_seconds)
  end
  local info = redis.pcall('INFO', 'server')
  local server = type(info) == 'string' and string.match(info, 'run_id:(%w+)') or ''
  redis.call('HSET', member_key, 'renewed', now_seconds, 'lease', lease_seconds, 'server', server)
end

-- Writes a worker process's lease, the time until which it counts as alive, into `members` and into the consumers set
-- of each of its queues.
--
-- KEYS  1 members, 2 member, 3 answers, 4 expiry, and from index `first_consumers` on the consumers sets
-- ARGV  1 instance, 2 lease in seconds
--
-- These keys must not have a TTL. Redis could evict them at maxmemory, and a dead worker's messages could then not be
-- recovered. They have one in the first formats, which PERSIST removes.
local function write_lease(first_consumers)
  local members_key, member_key, answers_key, expiry_key = KEYS[1], KEYS[2], KEYS[3], KEYS[4]
  local instance, end_seconds = ARGV[1], now_seconds + tonumber(ARGV[2])
  local lease_end = string.format('%d.%06d', end_seconds, now_micros)
  allow_when_full(members_key)
  redis.call('ZADD', members_key, lease_end, instance)
  redis.call('PERSIST', member_key)
  -- `answers_key` caches the replies to this worker's script calls, so that a call that is resent after a lost
  -- connection does not run twice (lua/once.lua). Keep it for a day past the lease, because a disconnected worker may
  -- still resend calls after it has been declared dead.
  expire_later(expiry_key, answers_key, end_seconds + 86400)
  for i = first_consumers, #KEYS do
    redis.call('ZADD', KEYS[i], lease_end, instance)
    redis.call('ZREMRANGEBYSCORE', KEYS[i], '-inf', '(' .. now_seconds)
    redis.call('PERSIST', KEYS[i])
  end
end
