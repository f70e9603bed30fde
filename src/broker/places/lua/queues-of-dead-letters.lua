-- Returns the queue names of one page of dead letters, oldest first, without sending the messages to the client.
--
-- KEYS  1 dead letter stream    ARGV  1 id of the previous page's last entry, or '' for the first page
-- Returns { id of the last entry, or '' at the end of the stream, { queue, ... } }.

local entries = redis.call('XRANGE', KEYS[1], ARGV[1] == '' and '-' or '(' .. ARGV[1], '+', 'COUNT', 100)
local queues = {}
for _, entry in ipairs(entries) do
  local fields = entry[2]
  for i = 1, #fields, 2 do
    if fields[i] == 'queue' then queues[#queues + 1] = fields[i + 1] end
  end
end
return { #entries == 0 and '' or entries[#entries][1], queues }
