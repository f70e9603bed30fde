-- Lets the rest of a script run even if Redis is at maxmemory. Redis rejects a script's first write if it needs memory,
-- but never aborts a script that has already written. PERSIST counts as a write and needs no memory. Call this in
-- scripts that move or remove messages or keep a worker alive, because workers must keep running to free memory.
-- ../memory/README.md lists the steps that may.
--
-- `key` can be any key that should not have a TTL. It does not need to exist.
local function allow_when_full(key)
  redis.call('PERSIST', key)
end
