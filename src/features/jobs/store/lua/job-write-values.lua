-- Writes all keys of an imported job, unless any of them already exists.
--
-- KEYS   every key that a job may have
-- ARGV   for each value: its index in KEYS, type, expiry in Unix milliseconds ('' for none), number of items, the items
-- Reply  1, or 0 if a key exists

for _, key in ipairs(KEYS) do
  if redis.call('EXISTS', key) == 1 then return 0 end
end
local at = 1
while at <= #ARGV do
  local key, kind, expires, count = KEYS[tonumber(ARGV[at])], ARGV[at + 1], ARGV[at + 2], tonumber(ARGV[at + 3])
  at = at + 4
  for i = at, at + count - 1, kind == 'hash' and 2 or 1 do
    if kind == 'string' then redis.call('SET', key, ARGV[i])
    elseif kind == 'list' then redis.call('RPUSH', key, ARGV[i])
    else redis.call('HSET', key, ARGV[i], ARGV[i + 1]) end
  end
  if expires ~= '' then redis.call('PEXPIREAT', key, expires) end
  at = at + count
end
return 1
