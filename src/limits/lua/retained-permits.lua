-- `keepOrder`: a task that is first for its key keeps its place in the limit while it does not run: between two attempts,
-- after the death of its worker, or in the line of another limit. The place counts in `running:k`.
--
--   kept          task id -> JSON of `k`, `q`, `since`, and if known the message's `field` and whether it is `in_line`
--   kept-checks   task ids, by when a worker next checks that their message still exists (retained-permits.ts)

--- @include "limits/lua/counts.lua"

local CHECK_SECONDS = 5

local function keep_place(id, k, q, field)
  if not count_of(k).limit.concurrency then return end
  local place = cjson.encode({ k = k, q = q, since = now, field = field, in_line = field and true })
  if redis.call('HSETNX', key_kept(prefix), id, place) == 0 then return end
  redis.call('ZADD', key_kept_checks(prefix), now_seconds + CHECK_SECONDS, id)
  change_running(k, 1)
end

-- Returns the k of the place, or nil if the task had none. With `since`, frees only the place that was kept at that time.
local function free_place(id, since)
  local text = redis.call('HGET', key_kept(prefix), id)
  local place = text and cjson.decode(text)
  if not place or (since and place.since ~= since) then return nil end
  redis.call('HDEL', key_kept(prefix), id)
  redis.call('ZREM', key_kept_checks(prefix), id)
  change_running(place.k, -1)
  return place.k
end
