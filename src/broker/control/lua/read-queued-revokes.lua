-- Reads the revokes that are unchecked for any of a worker's queues, and the tags of revoked messages that are new to
-- it (queued-revokes.ts).
--
-- KEYS  1 revoke-log, 2 revoke-checks, 3 revoked-messages
-- ARGV  1 the score of the last tag that the worker has read, 2... its queues
-- Returns { { position up to which each queue is checked }, { revoke, position, ... }, { tag, score, ... } }.

local log_key, checks_key, tags_key = KEYS[1], KEYS[2], KEYS[3]

local checks, lowest = {}, nil
for i = 2, #ARGV do
  local position = redis.call('ZSCORE', checks_key, ARGV[i]) or '0'
  checks[i - 1] = position
  if not lowest or tonumber(position) < tonumber(lowest) then lowest = position end
end
return {
  checks,
  lowest and redis.call('ZRANGEBYSCORE', log_key, '(' .. lowest, '+inf', 'WITHSCORES') or {},
  redis.call('ZRANGEBYSCORE', tags_key, '(' .. ARGV[1], '+inf', 'WITHSCORES'),
}
