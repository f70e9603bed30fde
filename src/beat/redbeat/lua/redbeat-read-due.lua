-- Acquires or renews the leader lock, then reads the due entries and the next upcoming one, so that a tick needs one
-- call.
--
-- KEYS  1 schedule, 2 statics, 3 the schedule of extended entries, 4 pending runs, 5 the lock, if locking is enabled
-- ARGV  1 the hash field with the definition, 2 now, 3 end of the look-ahead window (both Unix seconds), 4 lock token,
--       5 lock timeout in milliseconds
-- Returns { { { key, score, whether the key is a hash, definition, meta, change }, ... }, whether Redis has lost the
-- schedule, whether extended entries exist, { task id, pending run, ... }, the PTTL and the token of another beat's
-- lock or nil }. An entry without a definition is removed from the schedule.

local schedule_key, statics_key, extended_key, pending_key, lock_key = unpack(KEYS)
local definition_field, now, horizon, token, lock_ms = unpack(ARGV)

local has_extended = redis.call('EXISTS', extended_key) == 1
local pending = redis.call('HGETALL', pending_key)
local is_schedule_lost = false
if not lock_key then
  is_schedule_lost = redis.call('EXISTS', schedule_key, statics_key) == 0
else
  local holder = redis.call('GET', lock_key)
  if holder and holder ~= token then
    return { {}, false, has_extended, pending, redis.call('PTTL', lock_key), holder }
  end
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
    local fields = redis.pcall('HMGET', key, definition_field, 'meta', 'definition', 'celeriac_change')
    if schedule_key == extended_key and fields[3] then
      -- A program that does not know extended entries has saved a standard one under this name.
      redis.call('HDEL', key, definition_field)
      redis.call('ZREM', schedule_key, key)
    else
      if not fields.err and not fields[1] then redis.call('ZREM', schedule_key, key) end
      entries[#entries + 1] = { key, scored[i + 1], not fields.err, fields[1], fields[2], fields[4] }
    end
  end
end
read(redis.call('ZRANGEBYSCORE', schedule_key, 0, now, 'WITHSCORES'))
read(redis.call('ZRANGEBYSCORE', schedule_key, '(' .. now, horizon, 'WITHSCORES', 'LIMIT', 0, 1))
return { entries, is_schedule_lost, has_extended, pending }
