-- Records which unique key a debounced call asks for. A call that takes over its turn may have another key, and must
-- then release this one. Safe to repeat after a lost reply.
--
-- KEYS  1 debounce:<name>, 2 expiry
-- ARGV  1 the message's field in `unacked`, 2 its unique key or '', 3 the key that the worker has just released or ''
-- Returns the key that must be released first, or nil once the new one is recorded.
--- @include "redis/lua/full-memory.lua"

local name_key, expiry_key = unpack(KEYS)
local field, key, released = unpack(ARGV)

local tag, former = unpack(redis.call('HMGET', name_key, 'tag', 'unique'))
if tag ~= field or former == key then return nil end
if former and former ~= '' and former ~= released then return former end
allow_when_full(expiry_key)
redis.call('HSET', name_key, 'unique', key)
return nil
