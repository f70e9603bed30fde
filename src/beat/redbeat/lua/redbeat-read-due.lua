-- Acquires or renews the leader lock, then reads the due entries and the next upcoming one, so that a tick needs one
-- call.
--
-- KEYS  1 schedule, 2 statics, 3 the lock, if locking is enabled
-- ARGV  1 now, 2 end of the look-ahead window (both Unix seconds), 3 lock token, 4 lock timeout in milliseconds
-- Returns { { { key, score, whether the key is a hash, definition, meta }, ... }, whether Redis has lost the schedule,
-- the PTTL of another beat's lock or nil }. An entry without a definition is removed from the schedule.

local schedule_key, statics_key, lock_key = unpack(KEYS)
local now, horizon, token, lock_ms = unpack(ARGV)

local is_schedule_lost = false
if not lock_key then
  is_schedule_lost = redis.call('EXISTS', schedule_key, statics_key) == 0
else
  local holder = redis.call('GET', lock_key)
  if holder and holder ~= token then return { {}, false, redis.call('PTTL', lock_key) } end
  if holder then
    redis.call('PEXPIRE', lock_key, lock_ms)
  else
    redis.call('SET', lock_key, token, 'PX', lock_ms)
    is_schedule_lost = redis.call('EXISTS', statics_key) == 0
  end
end

local entries = {}
local function read(scored)
  for i = 1, #scored, 2 do
    local key = scored[i]
    local fields = redis.pcall('HMGET', key, 'definition', 'meta')
    if not fields.err and not fields[1] then redis.call('ZREM', schedule_key, key) end
    entries[#entries + 1] = { key, scored[i + 1], not fields.err, fields[1], fields[2] }
  end
end
read(redis.call('ZRANGEBYSCORE', schedule_key, 0, now, 'WITHSCORES'))
read(redis.call('ZRANGEBYSCORE', schedule_key, '(' .. now, horizon, 'WITHSCORES', 'LIMIT', 0, 1))
return { entries, is_schedule_lost }
