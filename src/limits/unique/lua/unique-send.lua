-- Pushes messages of unique tasks to their queue lists. A first attempt is stamped with the send time, and acquires its
-- key if the key is free. If a retry's task already holds the key, the key's record is updated to point to the new
-- message.
--
-- KEYS   as in records.lua
-- ARGV   2... for each message, the values in FIELDS (OutgoingMessage in scripts.ts)
-- Reply  for each message, { 'done' }
--- @include "limits/unique/lua/records.lua"

local FIELDS = { 'key', 'id', 'tag', 'queue', 'list', 'expires', 'head', 'tail' }
-- While a task waits for its retry, it keeps its unique key. Workers of earlier releases do not check whether the
-- retry's message still exists: they respect the key until the time in its `kept` field. For them, `kept` is set this
-- many seconds ahead.
local TRUSTED_SECONDS = 600

-- Reads the record of the call that holds a key. Uses pcall, so that the message is sent even if the read fails.
local function find_holder(name) return decode(redis.pcall('HGET', holders_key, name)) end

-- Decides which call holds the unique key once this message is sent. Returns the record's name, the new record (if it
-- changes), and the existing record.
local function record_for(call, sent_at)
  local record = { id = call.id, tag = call.tag, queue = call.queue, expires = tonumber(call.expires) }
  if call.tail then
    record.since, record.list = tonumber(sent_at), call.list
    local holder = find_holder(call.key)
    return call.key, not holder and record, holder
  end
  for _, name in ipairs({ call.key, run_name(call.id, call.key) }) do
    local holder = find_holder(name)
    if holder and holder.id == call.id then
      record.since, record.next, record.ahead = holder.since, holder.next, holder.ahead
      record.kept = clock + TRUSTED_SECONDS
      return name, record, holder
    end
  end
end

return each_call(FIELDS, function(call)
  local sent_at = string.format('%.6f', clock)
  local name, record, former = record_for(call, sent_at)
  -- If the unique key's record already has this delivery tag, this message was pushed before, and the client is
  -- repeating the script because it lost the reply. Do not push it twice.
  if former and former.tag == call.tag then return { 'done' } end
  local pushed = redis.pcall('LPUSH', call.list, call.tail and call.head .. sent_at .. call.tail or call.head)
  if type(pushed) == 'table' then return { 'error', pushed.err } end
  if record then redis.pcall('HSET', holders_key, name, cmsgpack.pack(record)) end
  return { 'done' }
end)
