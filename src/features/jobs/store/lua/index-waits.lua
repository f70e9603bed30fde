-- Keeps a suspended job in the index sets of its waits: one for each kind of wait, and one for each step's name. They are
-- derived from the record's field `waiting` (../format/job-waiting.ts). keys.ts names the sets, which begin with `prefix`.

-- Returns the names of the sets for a value of that field, as the keys of a table.
local function wait_sets(prefix, text)
  local sets = {}
  local is_json, waiting = pcall(cjson.decode, text or 'null')
  if not is_json or type(waiting) ~= 'table' or type(waiting.steps) ~= 'table' then return sets end
  for _, step in ipairs(waiting.steps) do
    if type(step) == 'table' and type(step.kind) == 'string' and type(step.name) == 'string' then
      sets[prefix .. 'waits:' .. step.kind], sets[prefix .. 'step:' .. step.name] = true, true
    end
  end
  return sets
end

-- Moves a job from the sets of the field's old value to those of its new one. False stands for no value.
local function index_waits(prefix, id, old, new)
  if old == new then return end
  local sets = wait_sets(prefix, new)
  for set in pairs(wait_sets(prefix, old)) do
    if not sets[set] then redis.call('ZREM', set, id) end
  end
  local created = next(sets) and redis.call('ZSCORE', prefix .. 'all', id)
  for set in pairs(created and sets or {}) do redis.call('ZADD', set, created, id) end
end

-- Returns the sets in which a job belongs. Format 6 keeps the field after the wait has ended.
local function stored_wait_sets(prefix, record)
  local found = redis.pcall('HMGET', record, 'waiting', 'instance', 'held_at', 'ended')
  if not found[1] or found[2] or found[3] or found[4] then return {} end
  return wait_sets(prefix, found[1])
end
