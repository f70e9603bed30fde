-- Pops messages from a list, but leaves the messages of skipped tasks where they are (see skipped-tasks.ts).

--- @include "broker/lua/needs.lua"
--- @include "broker/fetching/lua/hints.lua"

-- Maximum number of messages inspected per call. This takes Redis about half a millisecond.
local MAX_SCANNED = 200
-- A scan normally jumps ahead to where the previous one stopped. This many messages at the front of the list are
-- inspected first, because requeued messages are pushed there and the jump would miss them.
local FRONT = 20
-- A scan resumes at a "mark": the last message that the previous scan skipped. These limit how many list items LPOS
-- searches for the mark, and the size in bytes of a message that may serve as one.
local MAX_MARK_DEPTH, MAX_MARK_BYTES = 100000, 65536

-- Returns true if the message's task is in `names`. A string search costs a tenth of JSON parsing, so the message is
-- parsed only if it has a second key named "task". Names are compared without unescaping, so `names` contains every
-- JSON spelling.
local function is_listed(message, names)
  local name, at = string_after(message, '"task":')
  if not name or not names[name] then return false end
  if not string.find(message, '"task":', at, true) then return true end
  local is_json, envelope = pcall(cjson.decode, message)
  local headers = is_json and type(envelope) == 'table' and envelope.headers
  return type(headers) ~= 'table' or headers.task == name
end

-- Returns true if the message must be skipped. `names` is a deny list, unless it has the key `"inverted"` (with the
-- quotes, so it cannot be a task name), which makes it an allow list. A message that is marked as needing a task is
-- denied by either name, and allowed only by that of the task that it needs.
local function is_skipped(message, names)
  local needs = needs_of(message)
  if not names['"inverted"'] then return (needs and names[needs]) or is_listed(message, names) end
  if needs then return not names[needs] end
  return not is_listed(message, names)
end

-- Creates the scan state for one script call. `marks[key]` is the last message that an earlier call skipped in that
-- list. The scan resumes after it, so that a long queue is not reread each time. If that message is gone, so are all
-- messages before it. `depths[key]` is the number of messages that this call has skipped.
local function new_scan(marks, max_bytes)
  return { marks = marks, depths = {}, count = 0, bytes_left = max_bytes }
end

local function is_cut_short(scan)
  return scan.count >= MAX_SCANNED
end

-- Removes and returns up to `count` messages whose tasks are not skipped.
local function pop_skipping(scan, key, count, names)
  local found, depth, mark = {}, scan.depths[key] or 0, scan.marks[key]
  while #found < count and not is_cut_short(scan) and scan.bytes_left > 0 do
    if depth == FRONT and mark then
      local at = redis.call('LPOS', key, mark, 'RANK', -1, 'MAXLEN', MAX_MARK_DEPTH)
      if at then depth = math.max(depth, redis.call('LLEN', key) - at) end
      mark = nil
    end
    local message = redis.call('LINDEX', key, -1 - depth)
    if not message then break end
    scan.count = scan.count + 1
    if is_skipped(message, names) then
      depth = depth + 1
      scan.bytes_left = scan.bytes_left - #message
      if depth > FRONT and #message <= MAX_MARK_BYTES then scan.marks[key] = message end
    else
      redis.call('LREM', key, -1, message)
      found[#found + 1] = message
    end
  end
  scan.depths[key] = depth
  return found
end
