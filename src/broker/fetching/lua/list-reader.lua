-- Reads and removes messages anywhere in a list. A message's `depth` is its distance from the front, where the next
-- message to be consumed has depth 0. The list must not change between `open_list` and `remove_at`.

--- @include "redis/lua/clock.lua"

-- Redis walks the list for every command, so messages that are further than this from both ends are read in pages.
local NEAR_END = 1000
local MAX_PAGE, MAX_PAGE_BYTES = 64, 131072

local function open_list(key, length)
  return { key = key, length = length, messages = {}, page_size = 1 }
end

-- Returns the index that counts from the nearer end. Redis 6.2 does not choose that end by itself.
local function index_at(list, depth)
  return depth < list.length / 2 and -1 - depth or list.length - 1 - depth
end

-- Returns the message at `depth`. `is_backward` says that the caller is moving toward the front.
local function message_at(list, depth, is_backward)
  if list.messages[depth] then return list.messages[depth] end
  local index = index_at(list, depth)
  if math.abs(index) <= NEAR_END then return redis.call('LINDEX', list.key, index) end
  local deepest, largest = is_backward and depth or depth + list.page_size - 1, 1
  for i, message in ipairs(redis.call('LRANGE', list.key, -1 - deepest, list.page_size - 2 - deepest)) do
    list.messages[deepest + 1 - i], largest = message, math.max(largest, #message)
  end
  -- Redis cannot report a message's size without reading it, so pages grow only while their messages are small.
  list.page_size = math.min(list.page_size * 4, MAX_PAGE, math.ceil(MAX_PAGE_BYTES / largest))
  return list.messages[depth]
end

-- Removes the messages at the ascending `depths`. LREM compares every message on its way, so they are overwritten with
-- a marker, which one LREM removes from the nearer end. Returns how many other messages it had to pass.
local function remove_at(list, depths)
  if #depths == 0 then return 0 end
  local marker = 'celeriac:taken:' .. now
  for _, depth in ipairs(depths) do redis.call('LSET', list.key, index_at(list, depth), marker) end
  local from_front, from_back = depths[#depths] + 1, list.length - depths[1]
  redis.call('LREM', list.key, from_front <= from_back and -#depths or #depths, marker)
  return math.min(from_front, from_back) - #depths
end
