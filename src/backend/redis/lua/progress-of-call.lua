-- The layout of stored progress (backend/progress.ts): a checkpoint and a hash. The hash has these fields of its own:
--
--   celeriac:call               the call that is in front. Without it, that progress has no owner
--   celeriac:of:<call>:         the checkpoint of another call
--   celeriac:of:<call>:<field>  a field of another call
--- @include "redis/lua/chunks.lua"

local OWNER, OTHERS = 'celeriac:call', 'celeriac:of:'
local FRONT = ''

local function prefix_of(call) return OTHERS .. call .. ':' end

local function is_under(prefix, field)
  if prefix ~= FRONT then return field:sub(1, #prefix) == prefix end
  return field ~= OWNER and field:sub(1, #OTHERS) ~= OTHERS
end

local function fields_under(hash, prefix)
  local fields = {}
  for _, field in ipairs(redis.call('HKEYS', hash)) do
    if is_under(prefix, field) then fields[#fields + 1] = field end
  end
  return fields
end

-- Returns the prefix of the call's fields, and the call that is in front.
local function locate_progress(hash, call)
  local owner = redis.call('HGET', hash, OWNER)
  if call == '' or owner == call then return FRONT, owner end
  if not owner and redis.call('HEXISTS', hash, prefix_of(call)) == 0 then return FRONT, owner end
  return prefix_of(call), owner
end

-- Another call may be waiting for its ETA, so a TTL never shrinks. Both keys expire together.
local function keep_progress(key, hash, seconds)
  seconds = math.max(tonumber(seconds), redis.call('TTL', hash))
  redis.call('EXPIRE', key, seconds)
  redis.call('EXPIRE', hash, seconds)
end

-- The keys of an unfinished job have no TTL, and must not get one.
local function extend_progress(key, hash, seconds)
  if redis.call('TTL', key) ~= -1 and redis.call('TTL', hash) ~= -1 then keep_progress(key, hash, seconds) end
end

local function clear_progress(key, hash, prefix)
  call_in_chunks('HDEL', hash, fields_under(hash, prefix))
  if prefix ~= FRONT then return end
  redis.call('DEL', key)
  redis.call('HDEL', hash, OWNER)
end
