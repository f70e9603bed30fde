-- The MessagePack records that implement the task option `unique`. Workers of earlier releases use the same records.
-- A unique key consists of the task name, a colon and the value of `by`, for example `imports.run:shop 5`.
--
-- holder, in the hash `uniques` under the key: the call that currently holds the key
--   id, tag, queue  its task id, and the delivery tag and queue of its message
--   since           when it was sent, or first received if the sender did not add a timestamp
--   expires         when its message expires
--   list            the queue list, set until a worker receives the message
--   by              the instance that received the message
--   early           set if it runs after an early acknowledgment; it is then alive as long as that instance
--   seen            when a search last found its message
--   next            in 'after' mode, the call that gets the key next
--   ahead           set if it overtook an older call: the time until which that call may still arrive
-- last, in `unique:<key>`: the most recent holder that ran
--   id, tag, ahead  as above
--   at              calls sent up to this time are its duplicates
--   ended, stored   when it released the key, and '1' if it stores an outcome
--   goes_on         set if it released the key when it started, and may still be running
-- waiter, in the hash `waiting-unique:<key>`: a parked call that waits for the key
--   since, tag, queue
--   of              task id of the holder that it has joined
--   woken           set if it was woken before its worker had parked it
-- `awaited-unique:<tag>` contains the key that a waiter waits for. It is used by `celeriac why`.
--
-- With 'join' and `until: 'started'`, a starting call moves its holder record to a per-run name (see `run_name`), and
-- later leaves its `last` record under that name.
--
-- KEYS   1 unacked, 2 unacked_index, 3 members
-- ARGV   1 the prefix of celeriac's keys
--- @include "redis/lua/clock.lua"
--- @include "broker/lua/keys.lua"

local prefix = ARGV[1]
local holders_key = key_uniques(prefix)
local DAY = 86400
-- Redis' time in Unix seconds. `each_call` adds a microsecond for each task call in a batch, so that their timestamps
-- show which came first.
local clock = tonumber(now)

-- Decodes a record, or returns nil if it is corrupt. Only the first MessagePack value is read, because earlier releases
-- append the message to a holder record.
local function decode(packed)
  if type(packed) ~= 'string' then return nil end
  local is_valid, _, record = pcall(cmsgpack.unpack_one, packed)
  return is_valid and type(record) == 'table' and record or nil
end

local function load_holder(name) return decode(redis.call('HGET', holders_key, name)) end
local function save_holder(name, holder) redis.call('HSET', holders_key, name, cmsgpack.pack(holder)) end
local function load_last(name) return decode(redis.call('GET', key_unique(prefix, name))) end

-- Returns the name under which the records of one run of task `id` are stored, separately from those of its unique key.
-- The name cannot collide with a unique key: those begin with a task name, which never starts with a colon.
local function run_name(id, key) return ':' .. id .. ':' .. key end

-- Splits ARGV[2...] into calls with the fields in `names` (an empty value becomes nil), runs `handle` for each call,
-- and returns the replies. A call that fails gets the reply { 'error', message } and does not affect the other calls.
local function each_call(names, handle)
  local replies = {}
  for first = 2, #ARGV, #names do
    local call = {}
    for i, name in ipairs(names) do
      if ARGV[first + i - 1] ~= '' then call[name] = ARGV[first + i - 1] end
    end
    call.id = call.id or ''
    clock = clock + 0.000001
    local is_done, reply = pcall(handle, call)
    replies[#replies + 1] = is_done and reply or { 'error', type(reply) == 'table' and reply.err or reply }
  end
  return replies
end
