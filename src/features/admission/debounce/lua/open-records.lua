-- Bounds the records that no worker has closed. A record must outlast the wait of its message, but no worker closes it
-- if the message is purged or run by a Python worker, and only a search could tell that from a message in a list.
--
--   debounced  the keys of the open records, scored by when their call is due, or is next checked
--- @include "redis/lua/clock.lua"
--- @include "broker/lua/expire-later.lua"

local OPEN_SECONDS, MAX_DUE_RECORDS = 30 * 86400, 50000
local MAX_CHECKED, RECHECK_SECONDS = 100, 3600

local function keep_open(open_key, expiry_key, name_key, due)
  redis.call('ZADD', open_key, due, name_key)
  expire_later(expiry_key, name_key, due + OPEN_SECONDS)
  expire_later(expiry_key, open_key, due + OPEN_SECONDS)
end

-- Deletes the oldest records beyond the bound, except those whose message is in `unacked`. The sender does this,
-- because the queue may have no celeriac worker.
local function trim_open(open_key, expiry_key, unacked_key)
  local excess = math.min(redis.call('ZCOUNT', open_key, '-inf', now) - MAX_DUE_RECORDS, MAX_CHECKED)
  if excess <= 0 then return end
  for _, name_key in ipairs(redis.call('ZRANGE', open_key, 0, excess - 1)) do
    local tag = redis.call('HGET', name_key, 'tag')
    if tag and redis.call('HEXISTS', unacked_key, tag) == 1 then
      redis.call('ZADD', open_key, now_seconds + RECHECK_SECONDS, name_key)
    else
      redis.call('DEL', name_key)
      redis.call('ZREM', open_key, name_key)
      redis.call('ZREM', expiry_key, name_key)
    end
  end
end
