-- Adds jobs to the job index (the sorted sets used for listing jobs), or moves them to another status. keys.ts names the
-- sets, which all begin with `prefix`. An *entry* is the position of seven arguments in ARGV: id, creation time, status, type,
-- user, task ('' for none), and '1' for a cancelled job that may still run.

-- `running` and `pending` come first, because a job that changes its status is usually removed from one of those sets.
local STATUSES = { 'running', 'pending', 'scheduled', 'paused', 'resumed', 'completed', 'failed', 'cancelled' }
local FILTERS = { 'type:', 'user:', 'task:' }

-- Appends a score and a member to the list with this name.
local function add_member(lists, name, score, id)
  local list = lists[name]
  if list then list[#list + 1], list[#list + 2] = score, id else lists[name] = { score, id } end
end

-- Adds members to the set of a status, and removes those that were indexed before from the other sets.
local function move_to_status(prefix, status, members, indexed)
  local have_moved = redis.call('ZADD', prefix .. 'status:' .. status, unpack(members)) == #members / 2
  local left = 0
  for _, other in ipairs(indexed and STATUSES or {}) do
    if other ~= status then left = left + redis.call('ZREM', prefix .. 'status:' .. other, unpack(indexed)) end
    -- A job that moves has left one set. Indexing it again under the same status checks them all.
    if have_moved and left >= #indexed then break end
  end
end

-- Indexes a chunk of different jobs. `call` writes the sets of types, users and tasks. With `redis.pcall`, a foreign key there
-- concerns only the jobs of that set, whose errors are returned by id.
local function index_jobs(prefix, entries, call)
  local ids, sets, statuses, indexed, settled, filters, failures = {}, {}, {}, {}, {}, { {}, {}, {} }, {}
  for i, at in ipairs(entries) do ids[i] = ARGV[at] end
  if not ids[1] then return failures end
  for i, score in ipairs(redis.call('ZMSCORE', prefix .. 'all', unpack(ids))) do
    local at = entries[i]
    local id, created, status = unpack(ARGV, at, at + 2)
    -- If the job is already indexed, keep its existing score (creation time), even if the caller passes another one.
    -- Clients page through the list by score, so a changed score could make them skip or repeat the job.
    created = score or created
    add_member(statuses, status, created, id)
    if score then
      indexed[status] = indexed[status] or {}
      table.insert(indexed[status], id)
    else add_member(sets, 'all', created, id) end
    if ARGV[at + 6] == '1' then add_member(sets, 'stopping', created, id)
    elseif score then settled[#settled + 1] = id end
    for n = 1, #FILTERS do
      if ARGV[at + 2 + n] ~= '' then add_member(filters[n], ARGV[at + 2 + n], created, id) end
    end
  end
  for name, members in pairs(sets) do redis.call('ZADD', prefix .. name, unpack(members)) end
  for status, members in pairs(statuses) do move_to_status(prefix, status, members, indexed[status]) end
  if settled[1] then redis.call('ZREM', prefix .. 'stopping', unpack(settled)) end
  for n, filter in ipairs(FILTERS) do
    for value, members in pairs(filters[n]) do
      local added = call('ZADD', prefix .. filter .. value, unpack(members))
      for at = 2, type(added) == 'table' and #members or 0, 2 do failures[members[at]] = added end
    end
  end
  return failures
end

-- Indexes one job. Does nothing if its id is ''.
local function index_job(prefix, at)
  if ARGV[at] ~= '' then index_jobs(prefix, { at }, redis.call) end
end
