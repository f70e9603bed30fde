-- The completion lock of a chord. Celery 5.7 reads only the key `.c`, and older celeriac workers read only their own
-- key, so both keys are written.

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
