-- Takes messages from a list, but leaves the messages of skipped tasks where they are (see skipped-tasks.ts).
-- "Skipping" in broker/README.md explains runs, anchors and audits. anchors.ts keeps them between calls.

--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/needs.lua"
--- @include "broker/fetching/lua/hints.lua"
--- @include "broker/fetching/lua/list-reader.lua"

-- The budget for skipped messages. The lists of a call share one, and a list whose turn it is has its own.
local MAX_SCANNED, MAX_SCANNED_BYTES = 500, 1048576
-- An audit reads this many messages at the front, and this many from where the previous audit stopped.
local AUDITED_AT_FRONT, AUDITED_FURTHER, MAX_AUDITED_BYTES = 20, 200, 262144
-- The ids of a message are before or after its body, so a digest covers only this many bytes at each end.
local DIGESTED_BYTES = 2048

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

local function digest_of(message)
  if #message > 2 * DIGESTED_BYTES then
    message = string.sub(message, 1, DIGESTED_BYTES) .. #message .. string.sub(message, -DIGESTED_BYTES)
  end
  return string.sub(redis.sha1hex(message), 1, 12)
end

local function new_budget() return { count = MAX_SCANNED, bytes = MAX_SCANNED_BYTES } end

local function is_spent(budget) return budget.count <= 0 or budget.bytes <= 0 end

-- A cursor always gets one step further than in the previous call, however large the messages are.
local function may_read(cursor) return not (cursor.has_advanced and is_spent(cursor.budget)) end

local function count_step(cursor) cursor.has_advanced, cursor.budget.count = true, cursor.budget.count - 1 end

local function count_bytes(cursor, message)
  cursor.budget.bytes, cursor.largest = cursor.budget.bytes - #message, math.max(cursor.largest, #message)
end

-- Creates the scan state for one script call. `known` comes from `Anchors.request`. The caller fills `lengths`, by key.
local function new_scan(known, held_key)
  return { known = known, held_key = held_key, lengths = {}, cursors = {}, budget = new_budget() }
end

-- Returns a cursor at the front of a list, or nil if this call does not scan the list.
local function open_cursor(scan, key, names)
  local known = scan.known[key] or { runs = {} }
  local budget = known.hasTurn and new_budget() or scan.budget
  if known.restsAt == scan.lengths[key] or is_spent(budget) then return nil end
  for _, run in ipairs(known.runs) do
    -- The offsets by digest. The two tables differ only for identical messages.
    run.first, run.last = {}, {}
    for i = 1, #run.anchors, 2 do
      local digest, offset = run.anchors[i], run.anchors[i + 1]
      run.first[digest], run.last[digest], run.last_offset = run.first[digest] or offset, offset, offset
    end
  end
  return {
    list = open_list(key, scan.lengths[key]), names = names, runs = known.runs, audit_depth = known.auditDepth,
    budget = budget, depth = 0, largest = 0, trail = {}, taken = {}, is_taken = {}, behind = {},
  }
end

-- Finds the last anchor before `offset` that is still at its old distance from the cursor. Returns like `find_run_end`.
local function find_unmoved_anchor(cursor, run, from, offset)
  for i = #run.anchors - 1, 1, -2 do
    local digest, to = run.anchors[i], run.anchors[i + 1]
    if to <= from or not may_read(cursor) then break end
    if to < offset then
      local message = redis.call('LINDEX', cursor.list.key, index_at(cursor.list, cursor.depth + to - from))
      count_bytes(cursor, message)
      count_step(cursor)
      if digest_of(message) == digest and is_skipped(message, cursor.names) then return to, to - from, digest end
    end
  end
  return false
end

-- Finds the last remaining anchor of a run, whose anchor with the offset `from` is at the cursor. A run rarely grows, so
-- the search starts where the run ended and moves toward the cursor. Returns the anchor's offset, its distance from the
-- cursor and its digest, false if the message at the cursor does not lead into the run, or nil if the budget is spent.
local function find_run_end(cursor, run, from)
  if run.last_offset == 0 then return 0, 0 end
  local expected = run.last_offset - from
  for distance = math.min(expected - run.searched, cursor.list.length - 1 - cursor.depth), 1, -1 do
    local message = message_at(cursor.list, cursor.depth + distance, true)
    local digest = digest_of(message)
    local to = run.last[digest]
    count_bytes(cursor, message)
    -- Two anchors have moved apart: messages were put back between them, or the first one was popped and requeued.
    if to and to - from < distance then
      run.searched = 0
      return find_unmoved_anchor(cursor, run, from, to)
    end
    if to and is_skipped(message, cursor.names) then return to, distance, digest end
    run.searched = expected - distance + 1
    count_step(cursor)
    if not may_read(cursor) then return nil end
  end
  run.searched = 0
  return false
end

-- Moves the cursor past a skipped message, and past the rest of its run if the message is an anchor.
local function pass_skipped(cursor, message)
  local digest = digest_of(message)
  count_bytes(cursor, message)
  for number, run in ipairs(cursor.runs) do
    local from = not run.is_passed and run.first[digest]
    if from then
      local to, distance, last_digest = find_run_end(cursor, run, from)
      if to then
        table.insert(cursor.trail, { run = number, from = from, to = to, distance = distance })
        cursor.depth, run.is_passed = cursor.depth + distance + 1, true
        cursor.last_skipped = last_digest or digest
      end
      if to ~= false then return end
      break
    end
  end
  table.insert(cursor.trail, digest)
  cursor.depth, cursor.last_skipped = cursor.depth + 1, digest
  count_step(cursor)
end

-- Returns the next `count` messages whose tasks are not skipped, or fewer. `end_scan` removes them from the list.
local function pop_skipping(scan, key, count, names)
  local cursor, found = scan.cursors[key] or open_cursor(scan, key, names), {}
  scan.cursors[key] = cursor
  while cursor and #found < count and cursor.depth < cursor.list.length and may_read(cursor) do
    local message = message_at(cursor.list, cursor.depth)
    if is_skipped(message, names) then
      pass_skipped(cursor, message)
    else
      if #cursor.taken == 0 then allow_when_full(scan.held_key) end
      table.insert(found, message)
      local depth = cursor.depth - #cursor.taken - 1
      table.insert(cursor.behind, depth >= 0 and { digest = cursor.last_skipped, depth = depth })
      table.insert(cursor.taken, cursor.depth)
      cursor.is_taken[cursor.depth] = true
      cursor.depth = cursor.depth + 1
    end
  end
  return found
end

-- Reads up to `count` messages that the cursor has passed. Returns the depth at which to continue, or false if one of
-- them should have been taken.
local function audit(cursor, first, count)
  local bytes = 0
  for depth = first, cursor.depth - 1 do
    if depth == first + count or bytes >= MAX_AUDITED_BYTES then return depth end
    local message = message_at(cursor.list, depth)
    if not (cursor.is_taken[depth] or is_skipped(message, cursor.names)) then return false end
    bytes = bytes + #message
  end
  return 0
end

-- Returns a ScanReport (anchors.ts). Empty arrays are left out, because cjson would write them as objects.
local function report_of(cursor)
  local searched = {}
  for number, run in ipairs(cursor.runs) do searched[number] = not run.is_passed and run.searched end
  return {
    length = cursor.list.length - #cursor.taken,
    trail = cursor.trail[1] and cursor.trail,
    behind = cursor.behind[#cursor.behind] and cursor.behind or nil,
    searched = cursor.runs[1] and searched,
    isComplete = cursor.depth == cursor.list.length,
    largest = cursor.largest,
    audited = cursor.audit_depth and audit(cursor, 0, AUDITED_AT_FRONT) and audit(cursor, cursor.audit_depth, AUDITED_FURTHER),
  }
end

-- Removes the messages that were taken from a list. Returns the report as JSON, unless the list is empty or already
-- reported, and how many messages the removal had to pass.
local function end_scan(scan, key)
  local cursor = scan.cursors[key]
  local report = cursor and report_of(cursor) or { length = scan.lengths[key] or 0 }
  scan.cursors[key], scan.lengths[key] = nil, nil
  return report.length > 0 and cjson.encode(report), cursor and remove_at(cursor.list, cursor.taken) or 0
end
