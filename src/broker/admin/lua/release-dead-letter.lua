-- Deletes a dead letter and pushes its message to the back of the given lists. With no lists, the message is discarded.
--
-- KEYS  1 answers, 2 dead letter stream, 3... lists    ARGV  1 and 2 for `once`, 3 stream entry id, 4 the message
-- Returns { 1 if the dead letter still existed, else 0 }.

--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/once.lua"

local stream_key, id, message = KEYS[2], ARGV[3], ARGV[4]

return once(function()
  allow_when_full(stream_key)
  -- Check that every target key is a list (LLEN raises an error otherwise). Redis does not roll back a failed script,
  -- so a failure in the LPUSH loop would leave the message in some queues and still among the dead letters.
  for i = 3, #KEYS do redis.call('LLEN', KEYS[i]) end
  if #redis.call('XRANGE', stream_key, id, id) == 0 then return { 0 } end
  for i = 3, #KEYS do redis.call('LPUSH', KEYS[i], message) end
  redis.call('XDEL', stream_key, id)
  return { 1 }
end)
