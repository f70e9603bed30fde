--- @include "redis/lua/clock.lua"
--- @include "redis/lua/full-memory.lua"

-- Writes a binding that lives only as long as its process, such as a mailbox or a reply queue. kombu 5.7 deletes the
-- bindings of an exchange whose deadline has passed, so this sets the deadline to an hour from now (REFRESH_BINDING,
-- MIN_BINDING_TTL).
--
-- The deadlines key is not in KEYS and is written with pcall, because an ACL written before kombu 5.7 may deny access
-- to it.
local function bind_temporary(bindings_key, binding, exchange, deadlines_key)
  allow_when_full(bindings_key)
  redis.call('SADD', bindings_key, binding)
  local deadline_ms = (now_seconds + 3600) * 1000 + math.floor(now_micros / 1000)
  redis.pcall('ZADD', deadlines_key, 'GT', string.format('%d', deadline_ms), exchange)
end
