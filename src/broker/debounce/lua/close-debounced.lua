-- Records that a debounced call starts or ends, so that no later call replaces it. It can be repeated.
--
-- KEYS  1 debounce:<name>, 2 unacked, 3 expiry    ARGV  1 the message's field in `unacked`
-- Returns 1, or 0 if a later call has already replaced this one.
--- @include "redis/lua/clock.lua"
--- @include "redis/lua/full-memory.lua"

-- The closed record still tells a call that is resent after an outage that it is not the newest.
local CLOSED_SECONDS = 3600

local name_key, unacked_key, expiry_key, field = KEYS[1], KEYS[2], KEYS[3], ARGV[1]

if redis.call('HGET', name_key, 'tag') ~= field then return redis.call('HEXISTS', unacked_key, field) end
allow_when_full(expiry_key)
redis.call('HSET', name_key, 'closed', 1)
redis.call('PERSIST', name_key)
redis.call('ZADD', expiry_key, now_seconds + CLOSED_SECONDS, name_key)
return 1
