-- Counts a chunk of finished chord header tasks ("parts"). The caller that completes a chord gets its completion lock.
-- Counterpart: CHORD_PART_RETURN_LUA of celery/backends/redis.py, 5.7.0, which uses the same keys but one part per
-- call.
--
-- KEYS  per part: the 7 keys of the chord (ResultKeys.chord)
-- ARGV  '1' if parts are stored in a sorted set, '0' for a list; TTL of the counters and TTL of the saved header, in
--       seconds (0: no expiry); TTL of the completion lock in milliseconds; bytes to skip when comparing prefixes.
--       Then per part: score (`+inf` if it has no index), task id, caller's token, encoded part, '1' if it succeeded,
--       prefix of any encoded part with this task id, prefix of a successful one
-- Returns per part:
--       'counted'             other parts are outstanding
--       'complete'            the caller now has the lock and completes the chord
--       'busy'                another caller has the lock
--       'done'                the chord has failed, and nothing was written
--       { 'refused', error }  the counters are corrupt, and the caller now has the lock
--
-- A redelivered part is counted once. Workers before Celery 5.7 do not maintain the set of counted parts, so a part
-- with an index is also looked up in the sorted set. There, a success replaces any other outcome, unless it is
-- compressed.

local ordered, ttl, header_ttl = ARGV[1] == '1', tonumber(ARGV[2]), tonumber(ARGV[3])
local lock_ms, skip = ARGV[4], tonumber(ARGV[5])
local replies = {}

local function starts_with(member, prefix)
  return string.sub(member, 1 + skip, #prefix) == string.sub(prefix, 1 + skip)
end

-- Returns the lock's value ('done' or another caller's token), or nil if the lock is free or belongs to `token`.
local function other_owner(lock, token)
  local owner = redis.call('GET', lock)
  if owner and owner ~= token then return owner end
  return nil
end

local function add(i)
  local k, a = 7 * (i - 1), 5 + 7 * (i - 1)
  local j, t, s, d, c, header, ids = unpack(KEYS, k + 1, k + 7)
  local score, id, token, member, success, prefix, success_prefix = unpack(ARGV, a + 1, a + 7)
  local size = redis.call('GET', s)
  local owner = other_owner(c, token)
  if owner == 'failed' then return 'done' end
  if owner == 'done' then
    -- The lock key says 'done', so an earlier chord with this group id has finished. This header task is either a late
    -- duplicate from that run, or the first task of a new run (whose size may be missing, because a Python client
    -- stores it only with its last task). If no task has been counted since (`d` is absent), delete the old results so
    -- that they do not count toward the new run. A stored size proves that a new run has begun, so 'done' is then
    -- removed too.
    if redis.call('EXISTS', d) == 0 then redis.call('DEL', j, ids) end
    if size then redis.call('DEL', c) end
    owner = size and other_owner(c, token)
  end

  local part_key, has_index = id .. ':' .. score, ordered and score ~= '+inf'
  local counted = redis.call('SISMEMBER', d, part_key) == 1
    or (score == '+inf' and redis.call('SISMEMBER', ids, id) == 1)
  if has_index then
    for _, known in ipairs(redis.call('ZRANGEBYSCORE', j, score, score)) do
      if starts_with(known, prefix) then
        if success == '1' and not starts_with(known, success_prefix) then
          redis.call('ZREM', j, known)
          redis.call('ZADD', j, score, member)
        end
        counted = true
      end
    end
  end
  if not counted then
    if ordered then redis.call('ZADD', j, score, member) else redis.call('RPUSH', j, member) end
  end
  redis.call('SADD', d, part_key)
  if not has_index then
    redis.call('SADD', ids, id)
    redis.call('EXPIRE', ids, ttl > 0 and ttl or 86400)
  end
  if ttl > 0 then
    for _, key in ipairs({ j, t, s, d }) do redis.call('EXPIRE', key, ttl) end
    if header_ttl > 0 then redis.call('EXPIRE', header, header_ttl) end
  end

  if not size then return 'counted' end
  local total, more = tonumber(size), tonumber(redis.call('GET', t) or 0)
  if not total or not more then error({ err = 'the size of the chord is no number: ' .. string.sub(size, 1, 80) }) end
  if redis.call(ordered and 'ZCARD' or 'LLEN', j) < total + more then return 'counted' end
  if owner then return 'busy' end
  redis.call('SET', c, token, 'PX', lock_ms)
  return 'complete'
end

for i = 1, #KEYS / 7 do
  local ok, reply = pcall(add, i)
  if not ok then
    local reason = type(reply) == 'table' and reply.err or tostring(reply)
    -- These errors mean that Redis currently accepts no writes at all, not that this chord is broken. Fail the whole
    -- script, so that the worker retries the chunk later instead of marking the chord as failed.
    for _, word in ipairs({ 'READONLY', 'OOM', 'DB capacity quota exceeded', 'MISCONF', 'LOADING', 'NOREPLICAS' }) do
      if string.find(reason, word, 1, true) then return redis.error_reply(reason) end
    end
    -- Any other error means that this chord's keys hold invalid data, so the chord must be marked as failed. Every
    -- header task will hit the same error. Reply 'refused' only to the caller that gets the chord's lock, so that the
    -- failure is reported once.
    local c, token = KEYS[7 * i - 2], ARGV[5 + 7 * (i - 1) + 3]
    local lock_read, owner = pcall(other_owner, c, token)
    if lock_read and owner then
      reply = (owner == 'done' or owner == 'failed') and 'done' or 'busy'
    else
      redis.call('SET', c, token, 'PX', lock_ms)
      reply = { 'refused', reason }
    end
  end
  replies[i] = reply
end
return replies
