-- Runs `command key item...` in chunks, because Lua's `unpack` is limited to about 8,000 values. The chunk size is
-- even, so pairs such as score and member are never split.
local function call_in_chunks(command, key, items)
  for first = 1, #items, 2000 do
    redis.call(command, key, unpack(items, first, math.min(first + 1999, #items)))
  end
end
