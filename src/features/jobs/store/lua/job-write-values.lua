-- Writes all keys of an imported job, unless any of them already exists. The keys that it shares with other tasks, such as
-- those of its chord, keep what they have, because those tasks may have run here already.
--
-- KEYS   every key that a job may have, and then the key of each value
-- ARGV   1 the number of the job's own keys. Then for each value: type, expiry in Unix milliseconds
--        ('' for none), number of items, the items
-- Reply  1, or 0 if a key exists

for i = 1, tonumber(ARGV[1]) do
  if redis.call('EXISTS', KEYS[i]) == 1 then return 0 end
end
local at = 2
for k = tonumber(ARGV[1]) + 1, #KEYS do
  local key, kind, expires, count = KEYS[k], ARGV[at], ARGV[at + 1], tonumber(ARGV[at + 2])
  local is_new = redis.call('EXISTS', key) == 0
  at = at + 3
  for i = at, at + count - 1, (kind == 'hash' or kind == 'zset') and 2 or 1 do
    if kind == 'string' then redis.call('SET', key, ARGV[i], 'NX')
    elseif kind == 'hash' then redis.call('HSET', key, ARGV[i], ARGV[i + 1])
    elseif kind == 'zset' then redis.call('ZADD', key, 'NX', ARGV[i + 1], ARGV[i])
    elseif kind == 'set' then redis.call('SADD', key, ARGV[i])
    elseif is_new or not redis.call('LPOS', key, ARGV[i]) then redis.call('RPUSH', key, ARGV[i]) end
  end
  if is_new and expires ~= '' then redis.call('PEXPIREAT', key, expires) end
  at = at + count
end
return 1
