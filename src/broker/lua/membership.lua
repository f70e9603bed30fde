-- Returns an error reply if the caller is no longer a member, otherwise nil. Other workers have already recovered that
-- instance and will not do so again, so it must not take more messages. This happens if a call was delayed by a stall,
-- or is resent after an outage.
local function refuse_non_member(member_key)
  if redis.call('EXISTS', member_key) == 0 then return redis.error_reply('NOMEMBER the lease ran out') end
end

-- Returns true if `instance` has an unexpired lease in the given set: `members`, or a queue's consumers set.
local function has_lease(set_key, instance, seconds)
  local lease_end = redis.call('ZSCORE', set_key, instance)
  return lease_end and tonumber(lease_end) > seconds
end
