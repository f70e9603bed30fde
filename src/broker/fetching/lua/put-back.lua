-- Returns held messages to the places in their list from which they were taken (fetching/put-back.ts).
--
-- KEYS  1 answers, 2 unacked, 3 unacked_index, 4 held, 5 the list, 6 the caller's inbox for that list
-- ARGV  1 and 2 for `once`, 3 the tasks that the caller skips in this list (JSON), 4... for each message, oldest first:
--       field, the message, its Neighbors (JSON, fetching/scripts.ts)
-- Returns { how many messages LINSERT has passed, the new depth of each message that was handled ... }. At least the
-- first is handled. A message that the caller has lost counts as handled.

--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/fence.lua"
--- @include "broker/lua/once.lua"
--- @include "broker/fetching/lua/list-reader.lua"
--- @include "broker/fetching/lua/skip-tasks.lua"

-- A neighbor is sought this far from its last known depth, which covers two whole fetches.
local SEARCH_RADIUS = 2500
-- The bounds of a call: the bytes that it searches or lifts, the messages that it lifts, and those that LINSERT passes.
local MAX_BYTES, MAX_LIFTED, MAX_PASSED = 8388608, 2000, 200000

local unacked_key, index_key, held_key, list_key, inbox_key = unpack(KEYS, 2, 6)
local is_read, depth_of, bytes_read, largest_read = {}, {}, 0, 0

local function read_digest(list, depth, is_backward)
  if depth < 0 or depth >= list.length or is_read[depth] then return end
  local message = message_at(list, depth, is_backward)
  is_read[depth], depth_of[digest_of(message)] = true, depth
  bytes_read, largest_read = bytes_read + #message, math.max(largest_read, #message)
end

-- Returns the depth right behind a neighbor. If it is not found near the front, a worker has consumed it and all before
-- it. Further back, its last known depth is the best guess.
local function depth_behind(list, neighbor)
  if not neighbor then return 0 end
  local start, byte_limit = math.min(neighbor.depth, list.length - 1), bytes_read + MAX_BYTES
  for distance = 0, math.min(SEARCH_RADIUS, list.length) do
    if depth_of[neighbor.digest] or bytes_read > byte_limit then break end
    read_digest(list, start - distance, true)
    read_digest(list, start + distance)
  end
  depth_of[neighbor.digest] = depth_of[neighbor.digest] or (is_read[0] and -1 or start)
  return depth_of[neighbor.digest] + 1
end

-- Near the front, it is cheapest to pop the messages before a place and to push them again.
local function can_lift(depth) return depth <= MAX_LIFTED and depth * largest_read <= MAX_BYTES end

local function insert_by_lifting(insertions)
  local depth = insertions[#insertions].depth
  local lifted = depth > 0 and redis.call('RPOP', list_key, depth) or {}
  for i = #insertions, 1, -1 do
    redis.call('RPUSH', list_key, insertions[i].message)
    for at = insertions[i].depth, i > 1 and insertions[i - 1].depth + 1 or 1, -1 do
      redis.call('RPUSH', list_key, lifted[at])
    end
  end
end

-- LINSERT seeks its pivot from the back of the queue. Returns how many messages it has passed.
local function insert_at_pivots(list, insertions)
  local passed = 0
  for _, each in ipairs(insertions) do
    if each.depth > 0 then each.pivot, passed = message_at(list, each.depth - 1), passed + list.length - each.depth end
  end
  for i = #insertions, 1, -1 do
    local pivot, message = insertions[i].pivot, insertions[i].message
    if pivot then redis.call('LINSERT', list_key, 'BEFORE', pivot, message) else redis.call('RPUSH', list_key, message) end
  end
  return passed
end

return once(function()
  allow_when_full(held_key)
  -- A blocking pop may have a skipped message, which would later return to the front, ahead of these.
  local popped = redis.call('LINDEX', inbox_key, 0)
  if popped and is_skipped(popped, cjson.decode(ARGV[3])) then redis.call('LMOVE', inbox_key, list_key, 'LEFT', 'RIGHT') end

  local list, insertions, depths, depth = open_list(list_key, redis.call('LLEN', list_key)), {}, {}, 0
  for i = 4, #ARGV, 3 do
    local field, neighbors = ARGV[i], cjson.decode(ARGV[i + 2])
    depth = math.max(depth, depth_behind(list, neighbors.skipped), depth_behind(list, neighbors.returned))
    if not can_lift(depth) and #insertions * (list.length - depth) > MAX_PASSED then break end
    depths[#depths + 1] = depth + #insertions
    if owns(index_key, held_key, field) and redis.call('HEXISTS', unacked_key, field) == 1 then
      insertions[#insertions + 1] = { field = field, message = ARGV[i + 1], depth = depth }
    else
      redis.call('ZREM', held_key, field)
    end
    if bytes_read > MAX_BYTES then break end
  end
  local passed, last = 0, insertions[#insertions]
  if last and can_lift(last.depth) then insert_by_lifting(insertions) else passed = insert_at_pivots(list, insertions) end
  for _, each in ipairs(insertions) do delete_entries(unacked_key, index_key, held_key, each.field) end
  return { passed, unpack(depths) }
end)
