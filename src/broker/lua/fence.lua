-- The fence: an ownership check that decides which process may change an entry of `unacked`.
--
-- A delivery tag survives redelivery, so knowing the tag does not prove ownership. Instead, each entry has an owner
-- set, such as `held:<instance>`, `parked:<queue>` or `waiting:<queue>`, which stores the score last written to
-- `unacked_index`. The set owns the entry while the two scores are equal. A Python worker that restores or takes the
-- message writes a different score, and a celeriac worker that recovers it removes the score. Either way, the old owner
-- loses the entry.

-- Returns true if `score` equals the field's score in `unacked_index`. `score` is the score from the owner set as Redis
-- returned it, or false if the field is not in that set.
local function is_current(index_key, field, score)
  return score and redis.call('ZSCORE', index_key, field) == score
end

local function owns(index_key, owner_key, field)
  return is_current(index_key, field, redis.call('ZSCORE', owner_key, field))
end

-- The version of `owns` for 1 to 7,000 fields, using only two commands. Returns a boolean for each field.
local function owns_each(index_key, owner_key, fields)
  local owned = redis.call('ZMSCORE', owner_key, unpack(fields))
  local indexed = redis.call('ZMSCORE', index_key, unpack(fields))
  for i = 1, #fields do owned[i] = owned[i] and owned[i] == indexed[i] end
  return owned
end

-- Makes `owner_key` the owner of an entry, or updates the entry's score. The caller must remove the field from the
-- previous owner set.
local function set_owner(index_key, owner_key, field, score)
  redis.call('ZADD', owner_key, score, field)
  redis.call('ZADD', index_key, score, field)
end

-- Deletes entries from `unacked`, its index and the owner set. The caller must have checked that `owner_key` owns them.
local function delete_entries(unacked_key, index_key, owner_key, ...)
  redis.call('HDEL', unacked_key, ...)
  redis.call('ZREM', index_key, ...)
  redis.call('ZREM', owner_key, ...)
end
