-- Applies a send once, however often the client repeats it (routing/send-marks.ts). The mark is removed from KEYS and
-- ARGV here, so the including script does not see it.
--
-- KEYS  last: the mark, unless the number is 0
-- ARGV  last two: the mark's TTL in seconds, and the number of the send (0: send without a mark)

local send_number = tonumber(table.remove(ARGV))
local mark_seconds = table.remove(ARGV)
local mark_key = send_number > 0 and table.remove(KEYS)

-- Runs `perform`, which returns its reply, whether it has written a message, and whether Redis has refused one.
-- Returns that reply. A repeated send gets it only if a message was refused, and else nil, because another process may
-- repeat the send of a single message with another script.
-- The mark is accessed with pcall, because an ACL that forbids that must not fail the send.
local function send_once(perform)
  local mark = mark_key and redis.pcall('GET', mark_key)
  if type(mark) == 'string' then
    local number, reply = cmsgpack.unpack(mark)
    -- If the number is higher, this call was delayed on an abandoned connection, and no client reads its reply.
    if number >= send_number then
      -- WAIT covers only the writes of its own connection. This one makes it wait for the original send too.
      redis.pcall('EXPIRE', mark_key, mark_seconds)
      return reply
    end
  end

  local reply, has_written, has_errors = perform()
  -- At maxmemory, Redis rejects only the first write of a script, so a message is never left without its mark.
  if mark_key and has_written then
    redis.pcall('SET', mark_key, cmsgpack.pack(send_number, has_errors and reply or nil), 'EX', mark_seconds)
  end
  return reply
end
