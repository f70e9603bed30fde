-- Makes a script call idempotent, for when the client resends it because the connection broke before the reply arrived.
-- Without this, a resent ack would find no entry and report a lost lease, or would acknowledge a newer delivery with
-- the same tag.
--
-- Each call has a number, and its reply is cached in a field of `answers:<instance>`. A resent call gets the cached
-- reply. The client reuses a field once it has received the reply (holding/idempotent-calls.ts).
--
-- KEYS  1 answers:<instance>    ARGV  1 the cache field, or '' to disable caching, 2 the call number

-- Runs `perform` at most once and returns its reply, which must be a list of non-negative integers. Error replies are
-- not cached.
local function once(perform)
  local answers_key, answer_field, number = KEYS[1], ARGV[1], ARGV[2]
  if answer_field == '' then return perform() end

  local stored_number, values = string.match(redis.call('HGET', answers_key, answer_field) or '', '^(.-):(.*)$')
  if stored_number == number then
    local reply = {}
    for value in string.gmatch(values, '%d+') do reply[#reply + 1] = tonumber(value) end
    return reply
  end

  local reply = perform()
  if reply.err then return reply end
  -- Store the reply after `perform` has run, so that this HSET is not the script's first write. At maxmemory, Redis
  -- rejects a first write that needs memory, but allows all later ones.
  local is_new = redis.call('HSET', answers_key, answer_field, number .. ':' .. table.concat(reply, ',')) == 1
  -- Normally join.lua creates this hash when a worker registers, and schedules its deletion. If the HSET above created
  -- it, the caller is not a registered worker and nothing would ever delete the hash, so let it expire after a day.
  if is_new and redis.call('HLEN', answers_key) == 1 then redis.call('EXPIRE', answers_key, 86400) end
  return reply
end
