-- Saves the result of a search for revoked messages (queued-revokes.ts). It can be repeated.
--
-- KEYS  1 revoke-checks, 2 revoked-messages
-- ARGV  1 maximum number of tags to keep, 2 the position in revoke-log up to which the queues are checked,
--       3 number of tags, 4... the delivery tags of revoked messages, then the queues

--- @include "broker/control/lua/append-capped.lua"

-- Queues that are named after a worker come and go, so the least recently checked ones are forgotten.
local MAX_QUEUES = 10000
local checks_key, tags_key = KEYS[1], KEYS[2]
local max_tags, position, last_tag = tonumber(ARGV[1]), ARGV[2], 3 + tonumber(ARGV[3])

append_capped(tags_key, { unpack(ARGV, 4, last_tag) }, max_tags)
for i = last_tag + 1, #ARGV do redis.call('ZADD', checks_key, 'GT', position, ARGV[i]) end
redis.call('ZREMRANGEBYRANK', checks_key, 0, -1 - MAX_QUEUES)
return 1
