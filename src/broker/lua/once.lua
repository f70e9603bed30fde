-- Makes a call take effect once, even if the client resends it because the connection broke before the reply came. A resent
-- ack would find nothing to acknowledge and report a lost lease, or would end a newer hold of the same tag.
--
-- Each call has a number, and its answer is stored in a field of `answers:<instance>`. A resent call gets the stored answer.
-- The client reuses a field once it has received the answer (holding/idempotent-calls.ts).
--
-- KEYS  1 answers:<instance>    ARGV  1 that field, or '' to store no answer, 2 number of the call

-- Returns the reply of `perform`, a list of integers from 0 up; or its error reply, which is not stored.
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
  -- Stored last: by now the script has written, so a full Redis allows it.
  local is_new = redis.call('HSET', answers_key, answer_field, number .. ':' .. table.concat(reply, ',')) == 1
  -- join.lua creates the hash of a member. A caller that creates it here is no member, so no worker would delete it.
  if is_new and redis.call('HLEN', answers_key) == 1 then redis.call('EXPIRE', answers_key, 86400) end
  return reply
end
