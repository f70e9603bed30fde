-- Reads or changes the progress of several calls (backend/progress.ts). progress-of-call.lua has the layout. For each access:
--
-- KEYS   1 checkpoint, 2 hash, 3 the key whose lack of a TTL they share, or else the hash again, 4... the flags
-- ARGV   1 the action, 2 "<switches> <number of names> <number of fields to delete> <minimum TTL> <call>", 3 the checkpoint to
--        write, 4... the names (the fields to pick, or those that prevent a write), the fields to delete, and then the fields
--        and values to set. The call is '' for the one in front.
--        Switches: 'f' moves the call to the front, 'a' reads all fields, 'k' keeps an existing checkpoint, 'u' writes unless
--        a flag exists, 'v' takes the first field to set as a version
-- Reply  { 1 if a flag exists or else 0, the time in microseconds }. For read, pick and an outdated version, the checkpoint
--        or nil and { field, value, ... } follow
--- @include "redis/lua/calls.lua"
--- @include "redis/lua/chunks.lua"
--- @include "redis/lua/clock.lua"
--- @include "backend/redis/lua/progress-of-call.lua"

-- The current access, with the positions of its parts in ARGV.
local key, hash, kept_with, call, switches, seconds
local first_name, first_dropped, first_set, last_arg

local function has(switch) return switches:find(switch, 1, true) end

local function move_fields(from, to)
  for _, field in ipairs((fields_under(hash, from))) do
    redis.call('HSET', hash, to .. field:sub(#from + 1), redis.call('HGET', hash, field))
    redis.call('HDEL', hash, field)
  end
end

local function move_to_front(owner)
  local own = prefix_of(call)
  if owner then
    local checkpoint = redis.call('GET', key)
    if checkpoint then redis.call('HSET', hash, prefix_of(owner), checkpoint) end
    move_fields(FRONT, prefix_of(owner))
    redis.call('DEL', key)
  end
  redis.call('HSET', hash, OWNER, call)
  local checkpoint = redis.call('HGET', hash, own)
  if checkpoint then
    local ttl = redis.call('PTTL', hash)
    redis.call('SET', key, checkpoint)
    if ttl > 0 then redis.call('PEXPIRE', key, ttl) end
    redis.call('HDEL', hash, own)
  end
  move_fields(own, FRONT)
end

local function read(prefix)
  local found = {}
  local all = has('a') and redis.call('HGETALL', hash) or {}
  for i = 1, #all, 2 do
    if is_under(prefix, all[i]) and (prefix == FRONT or all[i] ~= prefix) then
      found[#found + 1] = all[i]:sub(#prefix + 1)
      found[#found + 1] = all[i + 1]
    end
  end
  if prefix == FRONT then return found, redis.call('GET', key) end
  return found, redis.call('HGET', hash, prefix)
end

local function pick(prefix)
  local found = {}
  for i = first_name, first_dropped - 1 do
    local text = redis.call('HGET', hash, prefix .. ARGV[i])
    if text then
      found[#found + 1] = ARGV[i]
      found[#found + 1] = text
    end
  end
  return found
end

-- `version` is nil unless the stored one has been read.
local function write(prefix, owner, version)
  for i = first_name, first_dropped - 1 do
    if redis.call('HEXISTS', hash, prefix .. ARGV[i]) == 1 then return end
  end
  if version == nil then version = has('v') and redis.call('HGET', hash, prefix .. ARGV[first_set]) end
  if version and (tonumber(version) or 0) > tonumber(ARGV[first_set + 1]) then return { ARGV[first_set], version } end
  local checkpoint, dropped, set = ARGV[first_name - 1], {}, {}
  if prefix ~= FRONT then redis.call(has('k') and 'HSETNX' or 'HSET', hash, prefix, checkpoint)
  else
    redis.call(has('k') and 'SETNX' or 'SET', key, checkpoint)
    if call ~= '' and call ~= owner then set = { OWNER, call } end
  end
  for i = first_dropped, first_set - 1 do dropped[#dropped + 1] = prefix .. ARGV[i] end
  -- The write of a step is short and needs no prefixes, so it spares the list.
  if prefix == FRONT and not set[1] and last_arg > first_set and last_arg < first_set + 100 then
    redis.call('HSET', hash, unpack(ARGV, first_set, last_arg))
  else
    for i = first_set, last_arg, 2 do set[#set + 1], set[#set + 2] = prefix .. ARGV[i], ARGV[i + 1] end
    call_in_chunks('HSET', hash, set)
  end
  call_in_chunks('HDEL', hash, dropped)
  if kept_with == hash or redis.call('TTL', kept_with) ~= -1 then keep_progress(key, hash, seconds) end
end

-- Returns the fields and the checkpoint for the reply, if it has any.
local function apply(action)
  if action == 'extend' then return extend_progress(key, hash, seconds) end
  local front, version
  if action == 'write' and has('v') then front, version = unpack(redis.call('HMGET', hash, OWNER, ARGV[first_set])) end
  local prefix, owner = locate_progress(hash, call, front)
  if prefix ~= FRONT then version = nil end
  if prefix ~= FRONT and has('f') then
    move_to_front(owner)
    prefix = FRONT
  end
  if action == 'write' then return write(prefix, owner, version) end
  if action == 'read' then return read(prefix) end
  if action == 'pick' then return pick(prefix) end
  if action == 'clear' then clear_progress(key, hash, prefix)
  elseif prefix == FRONT then redis.call('HDEL', hash, OWNER) end
end

local flags = {}
local accesses = read_calls(function(first_key, last_key, first, last)
  for i = first_key + 3, last_key do flags[#flags + 1] = KEYS[i] end
  return { first_key, last_key, first, last }
end)
local exists, time = existence_of(flags), now_seconds * 1e6 + now_micros

-- No access counts toward MAX_WORK. If the chunk were cut short, the rest would be sent again, and could arrive after a
-- later access of the same run.
return answer_calls(accesses, function(access)
  local first_key, last_key, first, last = unpack(access)
  local names, dropped
  key, hash, kept_with = unpack(KEYS, first_key, first_key + 2)
  switches, names, dropped, seconds, call = ARGV[first + 1]:match('^(%a*) (%d+) (%d+) (%S+) (.*)')
  first_name, last_arg = first + 3, last
  first_dropped = first_name + names
  first_set = first_dropped + dropped

  local flagged = last_key > first_key + 2 and exists(unpack(KEYS, first_key + 3, last_key)) and 1 or 0
  if flagged == 1 and has('u') then return { flagged, time } end
  local found, checkpoint = apply(ARGV[first])
  return found and { flagged, time, checkpoint or false, found } or { flagged, time }
end)
