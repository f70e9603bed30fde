-- Removes the binding and the reply list of each remote-control requester whose liveness key has expired.
--
-- KEYS  1 the exchange's binding set, 2... pairs: liveness key, reply list    ARGV  the binding of each requester
-- Returns the number of bindings removed.

local removed = 0
for i, binding in ipairs(ARGV) do
  if redis.call('EXISTS', KEYS[2 * i]) == 0 then
    removed = removed + redis.call('SREM', KEYS[1], binding)
    redis.call('DEL', KEYS[2 * i + 1])
  end
end
return removed
