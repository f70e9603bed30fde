-- Reads or changes the progress of one call (backend/progress.ts). progress-of-call.lua has the layout.
--
-- KEYS   1 checkpoint, 2 hash, 3 the key whose lack of a TTL they share, or else the hash again, 4... the flags
-- ARGV   1 the call ('' for the one in front), 2 '1' if it moves to the front, 3 the action, and then for
--          read     4 '1' to read the fields too
--          pick     4... the fields to read
--          write    4 minimum TTL, 5 checkpoint, 6 switches: 'k' keeps an existing checkpoint, 'u' writes unless a flag exists,
--                   'v' takes the first field to set as a version. 7 number of fields that prevent the write,
--                   8 number of fields to delete, 9... those fields, and then the fields and values to set
--          extend   4 minimum TTL
--          clear, disown   nothing
-- Reply  1 if a flag exists, otherwise 0. For read, pick and an outdated version
--        { that, checkpoint or nil, { field, value, ... } }
--- @include "redis/lua/chunks.lua"
--- @include "backend/redis/lua/progress-of-call.lua"

local key, hash, call, action = KEYS[1], KEYS[2], ARGV[1], ARGV[3]

local function move_fields(from, to)
  for _, field in ipairs(fields_under(hash, from)) do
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

local flagged = #KEYS > 3 and math.min(1, redis.call('EXISTS', unpack(KEYS, 4))) or 0

if action == 'extend' then
  extend_progress(key, hash, ARGV[4])
  return flagged
end

if flagged == 1 and action == 'write' and ARGV[6]:find('u') then return flagged end

local prefix, owner = locate_progress(hash, call)
if prefix ~= FRONT and ARGV[2] == '1' then
  move_to_front(owner)
  prefix = FRONT
end

if action == 'read' then
  local found = {}
  local all = ARGV[4] == '1' and redis.call('HGETALL', hash) or {}
  for i = 1, #all, 2 do
    if is_under(prefix, all[i]) and (prefix == FRONT or all[i] ~= prefix) then
      found[#found + 1] = all[i]:sub(#prefix + 1)
      found[#found + 1] = all[i + 1]
    end
  end
  if prefix == FRONT then return { flagged, redis.call('GET', key), found } end
  return { flagged, redis.call('HGET', hash, prefix), found }
end

if action == 'pick' then
  local found = {}
  for i = 4, #ARGV do
    local text = redis.call('HGET', hash, prefix .. ARGV[i])
    if text then
      found[#found + 1] = ARGV[i]
      found[#found + 1] = text
    end
  end
  return { flagged, false, found }
end

if action == 'write' then
  local keeps, first_dropped = ARGV[6]:find('k'), 9 + tonumber(ARGV[7])
  local first_set = first_dropped + tonumber(ARGV[8])
  for i = 9, first_dropped - 1 do
    if redis.call('HEXISTS', hash, prefix .. ARGV[i]) == 1 then return flagged end
  end
  local version = ARGV[6]:find('v') and redis.call('HGET', hash, prefix .. ARGV[first_set])
  if version and (tonumber(version) or 0) > tonumber(ARGV[first_set + 1]) then
    return { flagged, false, { ARGV[first_set], version } }
  end
  local dropped, set = {}, {}
  if prefix ~= FRONT then redis.call(keeps and 'HSETNX' or 'HSET', hash, prefix, ARGV[5])
  else
    redis.call(keeps and 'SETNX' or 'SET', key, ARGV[5])
    if call ~= '' then set = { OWNER, call } end
  end
  for i = first_dropped, first_set - 1 do dropped[#dropped + 1] = prefix .. ARGV[i] end
  for i = first_set, #ARGV, 2 do
    set[#set + 1] = prefix .. ARGV[i]
    set[#set + 1] = ARGV[i + 1]
  end
  call_in_chunks('HSET', hash, set)
  call_in_chunks('HDEL', hash, dropped)
  if KEYS[3] == hash or redis.call('TTL', KEYS[3]) ~= -1 then keep_progress(key, hash, ARGV[4]) end
  return flagged
end

if action == 'clear' then clear_progress(key, hash, prefix)
elseif prefix == FRONT then redis.call('HDEL', hash, OWNER) end
return flagged
