-- Replaces the headers of a message in `unacked`, if the entry is still there and unchanged. Its owner stays the same.
--
-- KEYS  1 unacked    ARGV  1 field, 2 the entry without its body, 3 the new entry without its body

--- @include "redis/lua/full-memory.lua"
--- @include "broker/places/lua/message-body.lua"

allow_when_full(KEYS[1])
local entry = redis.call('HGET', KEYS[1], ARGV[1])
if entry and without_body(entry) == ARGV[2] then redis.call('HSET', KEYS[1], ARGV[1], with_body_of(entry, ARGV[3])) end
