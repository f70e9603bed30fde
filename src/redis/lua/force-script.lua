-- The beginning of a script that is repeated after Redis has refused it at maxmemory (memory/forced-writes.ts). It acts
-- like full-memory.lua, but the script's first key may have a TTL, which is kept.

do
  local ttl = redis.call('PTTL', KEYS[1])
  if ttl < 0 then redis.call('PERSIST', KEYS[1]) else redis.call('PEXPIRE', KEYS[1], ttl) end
end
