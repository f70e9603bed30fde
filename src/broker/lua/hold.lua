--- @include "redis/lua/chunks.lua"
--- @include "broker/lua/scores.lua"

local function entry_of(message, queue_json)
  return '[' .. message .. ', "", ' .. queue_json .. ']'
end

-- Returns two functions that store messages in kombu's `unacked` hash, owned by one worker process:
--
--   hold(message, tag, queue_json)  writes the entry and returns its field, which is never ''
--   write_scores()                  writes the scores of all entries; the script must call it before it returns
--
-- Pass `is_hidden` for messages that have not been validated, so that Python workers cannot restore them (see
-- scores.lua).
--
-- Raises an error if a key has the wrong type. Redis does not roll back scripts, so call this before popping any
-- message.
local function begin_holds(unacked_key, index_key, held_key, is_hidden)
  redis.call('HLEN', unacked_key)
  redis.call('ZCARD', index_key)
  redis.call('ZCARD', held_key)
  local scored = {}

  local function hold(message, tag, queue_json)
    local entry = entry_of(message, queue_json)
    local field, tries = tag ~= '' and tag or ':' .. now .. ':' .. #scored, 0
    -- The field is normally the delivery tag, but that can already be in use, because a message routed to several
    -- queues has the same tag in each. Then append a suffix until the field is free. Python workers can still restore
    -- the message, because kombu does not require the field to match the tag.
    while redis.call('HSETNX', unacked_key, field, entry) == 0 do
      tries = tries + 1
      field = tag .. ':' .. now .. ':' .. #scored + tries
    end
    local count = #scored
    scored[count + 1], scored[count + 2] = next_score(is_hidden), field
    return field
  end

  local function write_scores()
    -- An optimization for chunks of over 30 messages. Redis stores a sorted set of up to 128 short members in a
    -- compact encoding, in which every write or lookup parses all scores. Adding a 100-byte dummy member and removing
    -- it again switches the set to the skip list encoding, and Redis does not switch back. Fetching and acknowledging a
    -- chunk of 100 then costs a third less.
    local long = #scored > 60 and string.rep('-', 100)
    for _, key in ipairs({ index_key, held_key }) do
      if long then redis.call('ZADD', key, now, long) end
      call_in_chunks('ZADD', key, scored)
      if long then redis.call('ZREM', key, long) end
    end
  end

  return hold, write_scores
end
