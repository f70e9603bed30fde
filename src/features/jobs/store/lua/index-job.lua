-- Adds a job to the job index (the sorted sets used for listing jobs), or moves it to another status. keys.ts names the
-- sets, which all begin with `prefix`. Reads seven arguments from ARGV[at]: id, creation time, status, type, user, task
-- ('' for none), and '1' for a cancelled job that may still run. Does nothing if the id is ''.
local STATUSES = { 'pending', 'scheduled', 'running', 'paused', 'resumed', 'completed', 'failed', 'cancelled' }

local function index_job(prefix, at)
  local id, created, status, kind, user, task, stopping = unpack(ARGV, at, at + 6)
  if id == '' then return end
  -- If the job is already indexed, keep its existing score (creation time), even if the caller passes another one.
  -- Clients page through the list by score, so a changed score could make them skip or repeat the job.
  local score = redis.call('ZSCORE', prefix .. 'all', id)
  if not score then redis.call('ZADD', prefix .. 'all', created, id) end
  created = score or created
  local has_moved = redis.call('ZADD', prefix .. 'status:' .. status, created, id) == 1
  for _, other in ipairs(score and STATUSES or {}) do
    -- A job that moves has left one set. Indexing it again under the same status checks them all.
    if other ~= status and redis.call('ZREM', prefix .. 'status:' .. other, id) == 1 and has_moved then break end
  end
  if kind ~= '' then redis.call('ZADD', prefix .. 'type:' .. kind, created, id) end
  if user ~= '' then redis.call('ZADD', prefix .. 'user:' .. user, created, id) end
  if task ~= '' then redis.call('ZADD', prefix .. 'task:' .. task, created, id) end
  if stopping == '1' then redis.call('ZADD', prefix .. 'stopping', created, id)
  elseif score then redis.call('ZREM', prefix .. 'stopping', id) end
end
