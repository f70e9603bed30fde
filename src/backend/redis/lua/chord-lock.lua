-- Helpers for a chord's completion lock, whose owner sends the chord's body. The lock is written to two keys: `c`
-- (`<group key>.c`), which Celery 5.7 reads, and `legacy`, which older celeriac workers read.

-- Returns the lock's value ('done' or another caller's token), or nil if the lock is free or belongs to `token`.
local function other_owner(c, legacy, token)
  for _, key in ipairs({ c, legacy }) do
    local owner = redis.call('GET', key)
    if owner and owner ~= token then return owner end
  end
  return nil
end

local function take_lock(c, legacy, token, ms)
  redis.call('SET', c, token, 'PX', ms)
  redis.call('SET', legacy, token, 'PX', ms)
end
