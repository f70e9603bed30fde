-- Atomically pops a chunk of messages and stores them in `unacked`, so that a crash cannot lose any. The messages are
-- not parsed, so their holds are hidden until the worker has validated them (fetching/intake.ts).
--
-- KEYS  1 unacked, 2 unacked_index, 3 held, 4 member, 5... the lists, in rows of `width`. Rows are drained in order,
--       and the lists within a row round-robin.
-- ARGV  1 the request as JSON (TakeRequest in fetching/scripts.ts), 2 tasks to skip, 3 the anchors of earlier
--       scans, 4 tasks that usually wait for a limit, 5 messages that need a position (2 to 5 are JSON or ''),
--       6... the queue name of each list, as JSON
-- Returns { the column served last, { position of a key that is not a list, ... },
-- { position of the list, field, the message or its size if it is too large, ... },
-- { position of a filtered list that is not empty, its ScanReport, ... }, how many messages the removals had to pass,
-- { field of a message whose position is its ETA, the position that it would have had without that, ... } }.

--- @include "broker/lua/hold.lua"
--- @include "broker/lua/membership.lua"
--- @include "broker/fetching/lua/future-eta.lua"
--- @include "broker/fetching/lua/hints.lua"
--- @include "broker/fetching/lua/numbering.lua"
--- @include "broker/fetching/lua/skip-tasks.lua"

-- A message with a future ETA, or of a task that usually waits for a concurrency or rate limit, will be put aside in
-- Redis instead of run. Up to this many of each kind are popped without counting against the worker's free slots.
-- Otherwise a worker with concurrency 1 would put aside only one message per call, and a task queued behind a million
-- ETA messages would wait for hours.
local MAX_PARKED, MAX_LIMITED = 100, 400

local function decode_or_empty(json)
  return json ~= '' and cjson.decode(json) or {}
end

local unacked_key, index_key, held_key, member_key = unpack(KEYS, 1, 4)
local request, skipped, limited = cjson.decode(ARGV[1]), decode_or_empty(ARGV[2]), decode_or_empty(ARGV[4])
local scan = next(skipped) and new_scan(decode_or_empty(ARGV[3]), held_key)
local numbering = begin_numbering(ARGV[5])
local list_count, width, served = #KEYS - 4, request.width, request.served
local queue_room = request.queueRoom or {}

local refusal = refuse_non_member(member_key)
if refusal then return refusal end
local hold, write_scores = begin_holds(unacked_key, index_key, held_key, true)

local taken, left_at, wrong_type, bytes, with_slot, without_slot = {}, {}, {}, 0, 0, 0

local function needs_no_slot(message, eta)
  return (without_slot < MAX_PARKED and eta)
    or (without_slot < MAX_LIMITED and next(limited) and limited[string_after(message, '"task":') or ''])
end

-- Like `hold`, but first gives the message a position if it needs one. Returns the field, and the message as it was
-- stored.
local function hold_numbered(message, queue_json, eta)
  local queue = numbering.queues[queue_json]
  local treatment = queue and treatment_of(numbering, queue, message)
  local is_new_eta, position = eta and treatment == 'ordered' and not position_of(message), nil
  if treatment then message, position = numbered(numbering, queue, treatment, message, eta) end
  local field = hold(message, tag_hint(message), queue_json)
  if treatment == 'ordered' and position then add_unsorted(numbering, queue, field, message, position, not eta) end
  if is_new_eta then left_at[#left_at + 1], left_at[#left_at + 2] = field, position_text(next_position(numbering)) end
  return field, message
end

-- Pops up to `count` messages from the list at position `list`, and stores them in `unacked`. Returns how many.
local function take_from(list, count)
  local key, queue_json = KEYS[4 + list], ARGV[5 + list]
  local names, room = skipped[queue_json] or skipped['*'], queue_room[queue_json]
  if room == 0 then return 0 end
  count = math.min(count, room or count)
  local messages = names and pop_skipping(scan, key, count, names) or redis.call('RPOP', key, count) or {}
  if room then queue_room[queue_json] = room - #messages end
  for _, message in ipairs(messages) do
    bytes = bytes + #message
    local fits = #message <= request.maxMessageBytes or #without_position(message) <= request.maxMessageBytes
    local eta = fits and future_eta(message)
    if fits and needs_no_slot(message, eta) then without_slot = without_slot + 1 else with_slot = with_slot + 1 end
    local field
    if numbering and fits then
      field, message = hold_numbered(message, queue_json, eta)
    else
      field = hold(message, fits and tag_hint(message) or '', queue_json)
    end
    local n = #taken
    taken[n + 1], taken[n + 2], taken[n + 3] = list, field, fits and message or #message
  end
  return #messages
end

-- Returns how many messages each of the `width` lists that follow position `offset` can give, and the sum.
local function measure_row(offset)
  local lengths, queued = {}, 0
  for column = 1, width do
    local length = redis.pcall('LLEN', KEYS[4 + offset + column])
    if type(length) == 'table' then
      wrong_type[#wrong_type + 1] = offset + column
      length = 0
    end
    if scan then scan.lengths[KEYS[4 + offset + column]] = length end
    length = math.min(length, queue_room[ARGV[5 + offset + column]] or length)
    lengths[column], queued = length, queued + length
  end
  return lengths, queued
end

-- Returns how many messages to pop. Free slots are always filled. Prefetching beyond that is capped at a quarter of the
-- remaining messages, so that idle peers still find work.
local function wanted_of(queued)
  local prefetched = math.max(with_slot - request.free, 0)
  local for_slots = math.min(math.max(request.free - with_slot, 0), queued)
  local quarter = math.floor((queued - for_slots) / 4)
  return for_slots + math.max(math.min(request.room, quarter - request.ahead) - prefetched, 0)
end

-- Distributes `count` pops round-robin over the lists of a row. Returns the number of pops for each column.
local function distribute(count, lengths)
  local quotas = {}
  while count > 0 do
    served = served % width + 1
    if lengths[served] > 0 then
      lengths[served], quotas[served], count = lengths[served] - 1, (quotas[served] or 0) + 1, count - 1
    end
  end
  return quotas
end

for offset = 0, list_count - width, width do
  local lengths, queued = measure_row(offset)
  -- Pop in rounds of 1, 2, 4 ... messages, and check the byte limit between rounds. A single large RPOP could return
  -- far more than `maxBytes` if the messages are huge.
  local wanted, step = wanted_of(queued), 1
  while wanted > 0 and bytes < request.maxBytes do
    local count, without_slot_before = math.min(wanted, step), without_slot
    local quotas = distribute(count, lengths)
    wanted, queued, step = wanted - count, queued - count, step * 2
    for column = 1, width do
      local missing = quotas[column] and quotas[column] - take_from(offset + column, quotas[column]) or 0
      if missing > 0 then
        -- This list gave fewer messages than its share, because the others in it belong to tasks that this worker
        -- leaves in the queue. Treat the list as empty for the rest of the call, and take the missing number from the
        -- other lists.
        wanted, queued, lengths[column] = wanted + missing, queued - lengths[column], 0
      end
    end
    wanted = math.min(wanted + without_slot - without_slot_before, queued)
  end
end
write_scores()
if numbering then end_numbering(numbering) end

local reports, removal_depth = {}, 0
for list = 1, scan and list_count or 0 do
  if skipped[ARGV[5 + list]] or skipped['*'] then
    local report, depth = end_scan(scan, KEYS[4 + list])
    if report then reports[#reports + 1], reports[#reports + 2] = list, report end
    removal_depth = removal_depth + depth
  end
end
return { served, wrong_type, taken, reports, removal_depth, left_at }
