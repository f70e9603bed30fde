-- Shared paging code for the scripts that search for messages containing any of the given strings.
--
-- ARGV  1 cursor, or '' for the first page, 2 maximum number of messages to scan, 3... search strings (if none, all
--       match)
-- Each search script returns { cursor of the next page or '', number of messages scanned, hits }.

local page = { cursor = ARGV[1], max_count = tonumber(ARGV[2]), scanned = 0, bytes = 0 }

local function is_hit(message)
  page.scanned, page.bytes = page.scanned + 1, page.bytes + #message
  for i = 3, #ARGV do
    if string.find(message, ARGV[i], 1, true) then return true end
  end
  return #ARGV == 2
end

local function is_page_full()
  return page.scanned >= page.max_count or page.bytes >= 2097152
end
