-- Keeps or releases jobs. It skips each job that has started, paused, ended or been resumed since the caller read it.
--
-- KEYS   1 the set of kept jobs, 2... the keys of all jobs
-- ARGV   for each job: id, the score that the caller knows, the number of its keys, and 0 to remove their TTL. Any
--        other number releases the job, and is the TTL in seconds for the keys that have none

local ids = {}
for at = 1, #ARGV, 4 do ids[#ids + 1] = ARGV[at] end

local last = 1
for i, score in ipairs(redis.call('ZMSCORE', KEYS[1], unpack(ids))) do
  local id, known, count, seconds = unpack(ARGV, 4 * i - 3, 4 * i)
  local keys = { unpack(KEYS, last + 1, last + count) }
  last = last + count
  if tonumber(score) == tonumber(known) then
    for _, key in ipairs(keys) do
      if seconds == '0' then redis.call('PERSIST', key)
      elseif redis.call('TTL', key) == -1 then redis.call('EXPIRE', key, seconds) end
    end
    if seconds ~= '0' then redis.call('ZREM', KEYS[1], id) end
  end
end
return 1
