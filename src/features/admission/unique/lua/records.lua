-- Reads and writes the MessagePack records of the task option `unique`. ../README.md lists their fields. The records
-- outlast an upgrade, so a stored field is never renamed.
--
-- KEYS   1 unacked, 2 unacked_index, 3 members
-- ARGV   1 the prefix of celeriac's keys
--- @include "features/admission/lua/keys.lua"

local unacked_key, index_key, members_key = KEYS[1], KEYS[2], KEYS[3]
local prefix = ARGV[1]
local holders_key = key_uniques(prefix)
local DAY = 86400

-- Decodes a record, or returns nil if it is corrupt. Only the first MessagePack value is read, because the first
-- form of a holder record has the message after it.
local function decode(packed)
  if type(packed) ~= 'string' then return nil end
  local is_valid, _, record = pcall(cmsgpack.unpack_one, packed)
  return is_valid and type(record) == 'table' and record or nil
end

local function load_holder(name) return decode(redis.call('HGET', holders_key, name)) end
local function save_holder(name, holder) redis.call('HSET', holders_key, name, cmsgpack.pack(holder)) end
local function load_last(name) return decode(redis.call('GET', key_unique(prefix, name))) end

local function save_last(name, last, seconds)
  redis.call('SET', key_unique(prefix, name), cmsgpack.pack(last), 'EX', math.ceil(seconds))
end

-- Returns the name under which the records of one run of task `id` are stored, separately from those of its unique key.
-- The name cannot collide with a unique key: those begin with a task name, which never starts with a colon.
local function run_name(id, key) return ':' .. id .. ':' .. key end

-- Returns the record of the call that gets the key after `holder`, or nil. A waiting part goes before `next`, because
-- it continues an older call, and steady calls would otherwise keep it waiting forever.
local function successor_of(holder)
  if not holder.step then return holder.next end
  holder.step.next = holder.next
  return holder.step
end

local function has_waiters(key) return redis.call('EXISTS', key_waiting_unique(prefix, key)) == 1 end
