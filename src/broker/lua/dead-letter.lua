-- Bounds on what one new dead letter trims. A stream has more to trim only after its maximum length was lowered.
local MAX_TRIMMED, MAX_TRIMMED_BYTES = 100, 1048576

-- Deletes the oldest entries beyond `max_length`. Returns how many of them never ran to an end, which is true of all
-- except the failed tasks of a `dead_letter_queue`.
local function trim_dead_letters(stream_key, max_length)
  local length, never_ran, bytes = redis.call('XLEN', stream_key), 0, 0
  for trimmed = 1, math.min(length - max_length, MAX_TRIMMED) do
    local fields, has_run = redis.call('XRANGE', stream_key, '-', '+', 'COUNT', 1)[1][2], false
    for i = 1, #fields, 2 do has_run, bytes = has_run or fields[i] == 'dead_letter_queue', bytes + #fields[i + 1] end
    redis.call('XTRIM', stream_key, 'MAXLEN', length - trimmed)
    if not has_run then never_ran = never_ran + 1 end
    if bytes >= MAX_TRIMMED_BYTES and trimmed > 1 then break end
  end
  return never_ran
end

-- Appends an entry to the dead letter stream, and trims the stream to `max_length`. `...` are the entry's fields and
-- values. Trimmed tasks that never ran are counted, and a worker's maintenance logs them.
local function add_dead_letter(stream_key, max_length, ...)
  redis.call('XADD', stream_key, '*', ...)
  local never_ran = trim_dead_letters(stream_key, tonumber(max_length))
  if never_ran > 0 then redis.call('HINCRBY', stream_key .. '-trimmed', 'total', never_ran) end
end
