-- Pops messages from a list while those of other workers' tasks stay in their places (skipped-tasks.ts).

-- One call looks at this many messages, which takes Redis half a millisecond.
local MOST_LOOKED = 200
-- The first messages of a list are always looked at, since that is where messages are put back.
local FRONT = 20
-- How deep in a list a mark is searched, and how long a mark may be.
local DEEPEST_MARK, LONGEST_MARK = 100000, 65536

local function string_after(message, key)
  local _, at = string.find(message, key, 1, true)
  if at then return string.match(message, '^%s*"([^"]*)"', at + 1), at end
end

-- Whether the message's task is in `names`. Searching the text costs a tenth of parsing it, so the JSON reader decides only if
-- a second key is called "task". Names are compared as written, so `names` has every spelling. A message that shows no task
-- (protocol 1) is in `names` by its delivery tag, and `names['']` says that there are such tags.
local function is_listed(message, names)
  local name, at = string_after(message, '"task":')
  if name and names[name] then
    if not string.find(message, '"task":', at, true) then return true end
    local is_json, envelope = pcall(cjson.decode, message)
    local headers = is_json and type(envelope) == 'table' and envelope.headers
    if type(headers) ~= 'table' or headers.task == name then return true end
  end
  return names[''] and names[string_after(message, '"delivery_tag":') or '-']
end

-- With the key `"inverted"`, which no task's name can be, `names` has the only tasks that are taken.
local function is_passed(message, names)
  if names['"inverted"'] then return not is_listed(message, names) end
  return is_listed(message, names)
end

-- The state of one call's look. `marks[key]` is the last message that an earlier call passed in that list: the look continues
-- behind it, so a deep queue is not read again and again. If the mark is gone, so are the messages before it.
-- `depths[key]` is how many messages this call has passed.
local function new_look(marks, max_bytes)
  return { marks = marks, depths = {}, count = 0, bytes_left = max_bytes }
end

local function is_cut_short(look)
  return look.count >= MOST_LOOKED
end

-- Removes and returns up to `count` messages that are not passed by.
local function pop_passing(look, key, count, names)
  local found, depth, mark = {}, look.depths[key] or 0, look.marks[key]
  while #found < count and not is_cut_short(look) and look.bytes_left > 0 do
    if depth == FRONT and mark then
      local at = redis.call('LPOS', key, mark, 'RANK', -1, 'MAXLEN', DEEPEST_MARK)
      if at then depth = math.max(depth, redis.call('LLEN', key) - at) end
      mark = nil
    end
    local message = redis.call('LINDEX', key, -1 - depth)
    if not message then break end
    look.count = look.count + 1
    if is_passed(message, names) then
      depth = depth + 1
      look.bytes_left = look.bytes_left - #message
      if depth > FRONT and #message <= LONGEST_MARK then look.marks[key] = message end
    else
      redis.call('LREM', key, -1, message)
      found[#found + 1] = message
    end
  end
  look.depths[key] = depth
  return found
end
