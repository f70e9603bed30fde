-- Encodes and decodes the records that limits store. The records outlast an upgrade and a rollback, so
-- the stored layouts are fixed, and any field except the limit keys may be missing. Only this file knows the layouts.

-- An item stands for a message in a wait list.
--
--   field       the message's field in `unacked`
--   limit_keys  in this order: `fairBy` key, queue limit, task limit
--   ordered     the limit key that has `keepOrder`, if any
--   task, id    the task's name and id
--   position    see order.lua
--   step        the message's priority step. Formats before 6 have it only with `keepOrder`
--   is_first    true if it joined its list at the front, where it stays ahead of all priorities
--   expires     Unix seconds
local function encode_item(item)
  return cmsgpack.pack({
    ordered = item.ordered,
    task = item.task,
    id = item.id,
    at = item.position,
    p = item.step,
    first = item.is_first,
    expires = item.expires,
    item.field,
    unpack(item.limit_keys),
  })
end

local function decode_item(packed)
  local stored = cmsgpack.unpack(packed)
  return {
    field = stored[1],
    limit_keys = { unpack(stored, 2) },
    ordered = stored.ordered,
    task = stored.task,
    id = stored.id,
    position = stored.at,
    step = stored.p,
    is_first = stored.first,
    expires = stored.expires,
  }
end

-- A permit records what a started task uses of its limits.
--
--   limit_keys                the limit keys whose concurrency it uses
--   starts                    by limit key, what `undo_start` needs to refund a rate limit
--   id                        the task's id
--   ordered, queue, position  with `keepOrder`: the limit key, and where the message came from
--   heir                      instead of `ordered`, once the message that continues the task waits for this permit: its
--                             `queue` and its encoded `item`
local function encode_permit(permit)
  return cmsgpack.pack({
    starts = permit.starts,
    id = permit.id,
    heir = permit.heir,
    ordered = permit.ordered,
    q = permit.queue,
    at = permit.position,
    unpack(permit.limit_keys),
  })
end

local function decode_permit(packed)
  local stored = cmsgpack.unpack(packed)
  return {
    limit_keys = { unpack(stored) },
    starts = stored.starts,
    id = stored.id,
    ordered = stored.ordered,
    queue = stored.q,
    position = stored.at,
    heir = stored.heir,
  }
end

-- A retained permit is reserved for a `keepOrder` task that is not running.
--
--   limit_key, queue, position  as in the permit
--   since                       when it was retained, which distinguishes it from a later one of the same task
--   field                       the field of the task's message in `unacked`, if known
--   is_waiting                  true if that message is in a wait list
local function encode_retained(retained)
  return cjson.encode({
    k = retained.limit_key,
    q = retained.queue,
    -- A string, because cjson writes only 14 digits of a number.
    at = retained.position and string.format('%.0f', retained.position),
    since = retained.since,
    field = retained.field,
    in_line = retained.is_waiting,
  })
end

local function decode_retained(json)
  local stored = cjson.decode(json)
  return {
    limit_key = stored.k,
    queue = stored.q,
    position = stored.at and tonumber(stored.at),
    since = stored.since,
    field = stored.field,
    is_waiting = stored.in_line,
  }
end
