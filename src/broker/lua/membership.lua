-- Returns an error reply if the calling worker is no longer registered, otherwise nil. Other workers have then declared
-- it dead and requeued its messages. They will not do so again, so it must not take more. This happens if a call was
-- delayed by a stall, or is resent after an outage.
local function refuse_non_member(member_key)
  if redis.call('EXISTS', member_key) == 0 then return redis.error_reply('NOMEMBER the lease ran out') end
end

-- Returns true if the worker process `instance` still counts as alive at the Unix time `seconds`, according to the
-- given set: `members`, or a queue's consumers set. False does not prove a death: the caller must know from
-- leases/leases.ts that no outage explains it.
local function has_lease(set_key, instance, seconds)
  local lease_end = redis.call('ZSCORE', set_key, instance)
  return lease_end and tonumber(lease_end) > seconds
end

-- Returns the instances in the set for which `has_lease` is true.
local function with_lease(set_key, seconds)
  return redis.call('ZRANGEBYSCORE', set_key, '(' .. seconds, '+inf')
end
