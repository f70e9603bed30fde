-- Shared code of the scripts that read waiting messages in order, a bounded amount per call.
--
-- A position is an offset and an anchor. The anchor identifies the message before the offset, so that a script can find
-- its place again after other processes have added or removed messages. With the anchor '', the offset is taken as is.
--
-- ARGV  1 offset, 2 anchor, 3 maximum number of messages to scan, 4... lowercase strings that a hit must all contain
-- Each script returns { next offset, next anchor, 1 at the end, number of messages scanned, hits }. A hit is { offset
-- and anchor of the position after it, message without its body }.

--- @include "broker/places/lua/message-body.lua"

local page = { offset = tonumber(ARGV[1]), anchor = ARGV[2], max_count = tonumber(ARGV[3]), scanned = 0, hits = {} }

local function is_page_full()
  return page.scanned >= page.max_count or is_over_budget()
end

local function is_hit(text)
  local lowered = #ARGV > 3 and string.lower(text)
  for i = 4, #ARGV do
    if not string.find(lowered, ARGV[i], 1, true) then return false end
  end
  return true
end

local function page_reply(is_at_end)
  return { page.offset, page.anchor, is_at_end and 1 or 0, page.scanned, page.hits }
end
