--- @include "backend/redis/lua/result-status.lua"

local WAITING_STATES = { PENDING = true, RECEIVED = true, RETRY = true, REJECTED = true }

-- Stores and publishes one result meta. store-results.lua describes the arguments and the replies.
local function store_result(key, ttl, value, digest, only_if_waiting)
  local head = redis.pcall('GETRANGE', key, '0', HEAD_END)
  if type(head) == 'table' then return { 'refused', head.err } end
  if head ~= '' then
    local status = status_of(head)
    if status then
      if status == 'SUCCESS' or (only_if_waiting == '1' and not WAITING_STATES[status]) then return 0 end
    else
      local stored = redis.call('GET', key)
      if not digest or digest == '' or redis.sha1hex(stored) ~= digest then return { 'unsure', stored } end
    end
  end
  local set = ttl == '0' and redis.pcall('SET', key, value) or redis.pcall('SETEX', key, ttl, value)
  if set.err then return { 'refused', set.err } end
  local published = redis.pcall('PUBLISH', key, value)
  if type(published) == 'table' then return { 'unpublished', published.err } end
  return published == 0 and 2 or 1
end
