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
  -- Cache the reply last. Once a script has written, Redis allows further writes even at maxmemory.
  local is_new = redis.call('HSET', answers_key, answer_field, number .. ':' .. table.concat(reply, ',')) == 1
  -- join.lua creates this hash when a worker registers. If it was created just now, the caller is not registered and no
  -- worker would delete the hash, so set a TTL.
  if is_new and redis.call('HLEN', answers_key) == 1 then redis.call('EXPIRE', answers_key, 86400) end
  return reply
end
