-- Implements retained permits for `keepOrder`. The first task of a key retains its permit while it is not running:
-- between two attempts, after its worker died, or while it waits for another limit. A retained permit is counted in
-- `running:<limit key>`.
--
--   kept          task id -> JSON with `k` (limit key), `q` (queue), `since` and, if known, the message's `field` and
--                 `in_line` (true if the message is in a wait list)
--   kept-checks   task ids, scored by when a worker next checks that their message still exists (retained-permits.ts)

--- @include "limits/lua/counts.lua"

local CHECK_SECONDS = 5

local function retain_permit(id, limit_key, queue, field)
  if not count_of(limit_key).limit.concurrency then return end
  local permit = cjson.encode({ k = limit_key, q = queue, since = now, field = field, in_line = field and true })
  if redis.call('HSETNX', key_retained(prefix), id, permit) == 0 then return end
  redis.call('ZADD', key_retained_checks(prefix), now_seconds + CHECK_SECONDS, id)
  change_running(limit_key, 1)
end

-- Releases the share of a limit that `retain_permit` kept for a task. Returns the limit key, or nil if nothing was
-- kept. If `since` is given, the share is released only if `retain_permit` ran at that time.
local function release_retained(id, since)
  local text = redis.call('HGET', key_retained(prefix), id)
  local permit = text and cjson.decode(text)
  if not permit or (since and permit.since ~= since) then return nil end
  redis.call('HDEL', key_retained(prefix), id)
  redis.call('ZREM', key_retained_checks(prefix), id)
  change_running(permit.k, -1)
  return permit.k
end
