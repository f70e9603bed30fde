-- Records that a worker is starting a job, unless the job was canceled or already resumed under another id.
--
-- KEYS   1 record, 2 meta
-- ARGV   1 TTL in seconds, 2... fields and values of the record
-- Reply  'started', 'copy' or 'cancelled' (see StartResult in scripts.ts)
--- @include "features/jobs/store/lua/is-cancelled.lua"

if redis.call('HEXISTS', KEYS[1], 'resumed_as') == 1 then return 'copy' end
if is_cancelled(KEYS[2]) then return 'cancelled' end
-- This is a new call under the id of one that has ended. A resume must send the new call's message.
if redis.call('HEXISTS', KEYS[1], 'ended') == 1 then redis.call('HDEL', KEYS[1], 'message', 'message_z') end
redis.call('HSET', KEYS[1], unpack(ARGV, 2))
redis.call('HDEL', KEYS[1], 'waits_since', 'succeeding', 'ended', 'ended_as', 'ended_at', 'unpaused', 'restarted_as',
  'restart_sent')
redis.call('EXPIRE', KEYS[1], ARGV[1])
return 'started'
