-- Reads all keys of a job, for an export.
--
-- KEYS   every key that a job may have or need
-- Reply  for each key: { type ('none' if missing), TTL in milliseconds (negative if there is none), items }

local found = {}
for i, key in ipairs(KEYS) do
  local kind, items = redis.call('TYPE', key).ok, {}
  if kind == 'string' then items = { redis.call('GET', key) }
  elseif kind == 'list' then items = redis.call('LRANGE', key, 0, -1)
  elseif kind == 'hash' then items = redis.call('HGETALL', key)
  elseif kind == 'set' then items = redis.call('SMEMBERS', key)
  elseif kind == 'zset' then items = redis.call('ZRANGE', key, 0, -1, 'WITHSCORES') end
  found[i] = { kind, redis.call('PTTL', key), items }
end
return found
