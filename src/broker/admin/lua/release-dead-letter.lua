-- Deletes a dead letter and pushes its message to the back of some lists, or of none.
--
-- KEYS  1 answers, 2 the stream of dead letters, 3... lists    ARGV  1 and 2 for `once`, 3 id of the entry, 4 the message
-- Returns { 1 if the dead letter still existed, else 0 }.

--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/once.lua"

local stream_key, id, message = KEYS[2], ARGV[3], ARGV[4]

return once(function()
  allow_when_full(stream_key)
  -- Raises on a wrong type before anything is moved.
  for i = 3, #KEYS do redis.call('LLEN', KEYS[i]) end
  if #redis.call('XRANGE', stream_key, id, id) == 0 then return { 0 } end
  for i = 3, #KEYS do redis.call('LPUSH', KEYS[i], message) end
  redis.call('XDEL', stream_key, id)
  return { 1 }
end)
