-- Reads or changes the progress of one call (backend/progress.ts). The hash has these fields of its own:
--
--   celeriac:call               the call that is in front. Without it, that progress has no owner
--   celeriac:of:<call>:         the checkpoint of another call
--   celeriac:of:<call>:<field>  a field of another call
--
-- KEYS   1 checkpoint, 2 hash
-- ARGV   1 the call ('' for the one in front), 2 '1' if it moves to the front, 3 the action, and then for
--          read     4 '1' to read the fields too
--          write    4 minimum TTL, 5 checkpoint, 6 '1' to keep an existing one, 7 number of fields to delete,
--                   8... those fields, and then the fields and values to set
--          extend   4 minimum TTL
--          clear, disown   nothing
-- Reply  for read { checkpoint or nil, { field, value, ... } }, otherwise { nil, {} }
--- @include "redis/lua/chunks.lua"

local key, hash, call, action = KEYS[1], KEYS[2], ARGV[1], ARGV[3]
local OWNER, OTHERS = 'celeriac:call', 'celeriac:of:'
local FRONT = ''

local function prefix_of(other) return OTHERS .. other .. ':' end

local function is_under(prefix, field)
  if prefix ~= FRONT then return field:sub(1, #prefix) == prefix end
  return field ~= OWNER and field:sub(1, #OTHERS) ~= OTHERS
end

local function fields_under(prefix)
  local fields = {}
  for _, field in ipairs(redis.call('HKEYS', hash)) do
    if is_under(prefix, field) then fields[#fields + 1] = field end
  end
  return fields
end

local function move_fields(from, to)
  for _, field in ipairs(fields_under(from)) do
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

-- Returns the prefix of the call's fields.
local function locate()
  local owner = redis.call('HGET', hash, OWNER)
  if call == '' or owner == call then return FRONT end
  if not owner and redis.call('HEXISTS', hash, prefix_of(call)) == 0 then return FRONT end
  if ARGV[2] ~= '1' then return prefix_of(call) end
  move_to_front(owner)
  return FRONT
end

-- Another call may be waiting for its ETA, so a TTL never shrinks. Both keys expire together.
local function keep_for(seconds)
  seconds = math.max(tonumber(seconds), redis.call('TTL', hash))
  redis.call('EXPIRE', key, seconds)
  redis.call('EXPIRE', hash, seconds)
end

local nothing = { false, {} }

if action == 'extend' then
  -- The keys of a paused job have no TTL, and must not get one.
  if redis.call('TTL', key) ~= -1 then keep_for(ARGV[4]) end
  return nothing
end

local prefix = locate()

if action == 'read' then
  local found = {}
  local all = ARGV[4] == '1' and redis.call('HGETALL', hash) or {}
  for i = 1, #all, 2 do
    if is_under(prefix, all[i]) and (prefix == FRONT or all[i] ~= prefix) then
      found[#found + 1] = all[i]:sub(#prefix + 1)
      found[#found + 1] = all[i + 1]
    end
  end
  if prefix == FRONT then return { redis.call('GET', key), found } end
  return { redis.call('HGET', hash, prefix), found }
end

if action == 'write' then
  local keeps, first_set = ARGV[6] == '1', 8 + tonumber(ARGV[7])
  local dropped, set = {}, {}
  if prefix ~= FRONT then redis.call(keeps and 'HSETNX' or 'HSET', hash, prefix, ARGV[5])
  else
    redis.call(keeps and 'SETNX' or 'SET', key, ARGV[5])
    if call ~= '' then set = { OWNER, call } end
  end
  for i = 8, first_set - 1 do dropped[#dropped + 1] = prefix .. ARGV[i] end
  for i = first_set, #ARGV, 2 do
    set[#set + 1] = prefix .. ARGV[i]
    set[#set + 1] = ARGV[i + 1]
  end
  call_in_chunks('HSET', hash, set)
  call_in_chunks('HDEL', hash, dropped)
  keep_for(ARGV[4])
  return nothing
end

if action == 'clear' then
  call_in_chunks('HDEL', hash, fields_under(prefix))
  if prefix == FRONT then redis.call('DEL', key) end
end
if prefix == FRONT then redis.call('HDEL', hash, OWNER) end
return nothing
