-- Sets fields that describe a run, unless another run of the job has started since. For each job of a chunk:
--
-- KEYS   1 record, and if a cancel must prevent the write, 2 meta and 3 pause flag
-- ARGV   1 the run's carrier, 2 TTL in seconds if the record has to be created, 3... fields and values
-- Reply  1 if the job was cancelled before the run marked its end, or else 0
--- @include "redis/lua/calls.lua"
--- @include "features/jobs/store/lua/is-cancelled.lua"
--- @include "features/jobs/store/lua/lifetime.lua"

local flags = {}
local runs = read_calls(function(key, last_key, arg, last_arg)
  local record, meta, flag = unpack(KEYS, key, last_key)
  flags[#flags + 1] = flag
  return { record, meta or false, flag or false, arg, last_arg }
end)
local has_flag = existence_of(flags)

return answer_calls(runs, function(run)
  local record, meta, flag, arg, last_arg = unpack(run)
  local carrier, end_mark, ended_as = unpack(redis.call('HMGET', record, 'carrier', 'outcome', 'ended_as'))
  if meta and is_cancelled_first(meta, end_mark, ended_as, has_flag(flag)) then return 1 end
  if carrier == ARGV[arg] then redis.call('HSET', record, unpack(ARGV, arg + 2, last_arg))
  elseif not carrier then set_fields(record, unpack(ARGV, arg + 1, last_arg)) end
  return 0
end)
