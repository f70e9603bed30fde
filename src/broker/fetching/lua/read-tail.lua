-- Reads the end of a held message that is too large to download or parse.
--
-- KEYS  1 unacked    ARGV  1 field, 2 the size of the route that follows the message in its entry, 3 byte limit
-- Returns { the body's last bytes, the envelope from the body's closing quote on }, each within the limit. Returns nil
-- if the second is longer, or if the message does not begin with its body, as those of kombu and celeriac do.

--- @include "broker/lua/needs.lua"

local entry = redis.call('HGET', KEYS[1], ARGV[1]) or ''
local last, max_bytes = #entry - tonumber(ARGV[2]), tonumber(ARGV[3])
local head = string.sub(entry, 2, 4096)
local sent = as_sent(head)
local _, opening = string.find(sent, '^{"body": ?"')
local first = opening and 2 + #head - #sent + opening
local closing = first and string.find(entry, '"', first, true)
if not closing or last - closing >= max_bytes then return nil end
return { string.sub(entry, math.max(first, closing - max_bytes), closing - 1), string.sub(entry, closing, last) }
