-- Replaces the headers of a message in a list, if the message is still there and unchanged.
--
-- KEYS  1 list    ARGV  1 offset and 2 anchor of the position after the message, 3 the message without its body, 4 the new one
-- Returns -1 if it has replaced the message, 0 if that is gone or has changed, otherwise the offset with which to call again.

--- @include "redis/lua/full-memory.lua"
--- @include "broker/places/lua/list-position.lua"

local list_key = KEYS[1]

local offset, message = find_position(list_key, redis.call('LLEN', list_key), tonumber(ARGV[1]), ARGV[2])
if not message then return offset end
if without_body(message) ~= ARGV[3] then return 0 end
allow_when_full(list_key)
redis.call('LSET', list_key, -offset, with_body_of(message, ARGV[4]))
return -1
