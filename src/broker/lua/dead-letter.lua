-- Appends an entry to the dead letter stream, and trims the stream to about `max_length`. `...` are the entry's fields
-- and values.
local function add_dead_letter(stream_key, max_length, ...)
  redis.call('XADD', stream_key, 'MAXLEN', '~', max_length, '*', ...)
end
