-- Takes the failure of a header task ("part") out of its chord, which then waits for the part again. A chord that has all
-- its parts is left alone, because a worker may be reading them.
--
-- KEYS   the 7 keys of the chord (ResultKeys.chord)
-- ARGV   1 'prepare' or 'commit', 2 '1' if parts are stored in a sorted set, 3 task id, 4 score, 5 the encoded failure
-- Reply  1, or 0 if the chord is not open or has counted the part again
--
-- 'prepare' only drops the part from the sets of counted parts, so the failure still counts. A worker that counts the
-- part adds it there again, which tells 'commit' that the next run has already ended.

local j, t, s, d, c, _, ids = unpack(KEYS)
local action, ordered, id, score, member = unpack(ARGV)
local part_key = id .. ':' .. score

-- A Python client stores the size only with its last task.
local size = tonumber(redis.call('GET', s)) or math.huge
local count = redis.call(ordered == '1' and 'ZCARD' or 'LLEN', j)
if redis.call('EXISTS', c) == 1 or count >= size + tonumber(redis.call('GET', t) or 0) then return 0 end
if action == 'prepare' then
  redis.call('SREM', d, part_key)
  redis.call('SREM', ids, id)
  return 1
end
if redis.call('SISMEMBER', d, part_key) == 1 then return 0 end
if ordered == '1' then redis.call('ZREM', j, member) else redis.call('LREM', j, 1, member) end
return 1
