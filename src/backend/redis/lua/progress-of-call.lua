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
  return field ~= OWNER and field:find(OTHERS, 1, true) ~= 1
end

-- Returns the fields with this prefix, and whether another call has fields too.
local function fields_under(hash, prefix)
  local fields, has_others = {}, false
  for _, field in ipairs(redis.call('HKEYS', hash)) do
    if is_under(prefix, field) then fields[#fields + 1] = field
    elseif field ~= OWNER then has_others = true end
  end
  return fields, has_others
end

-- Returns the prefix of the call's fields, and the call that is in front. The caller may have read that already.
local function locate_progress(hash, call, owner)
  if owner == nil then owner = redis.call('HGET', hash, OWNER) end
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

-- Returns true if it has deleted both keys.
local function clear_progress(key, hash, prefix)
  local fields, has_others = fields_under(hash, prefix)
  if prefix == FRONT and not has_others then
    redis.call('DEL', key, hash)
    return true
  end
  call_in_chunks('HDEL', hash, fields)
  if prefix ~= FRONT then return end
  redis.call('DEL', key)
  redis.call('HDEL', hash, OWNER)
end
