-- Records that a debounced call starts or ends, so that no later call replaces it. If a later call has taken over its
-- turn, the worker must check that one first, so the record stays open. It can be repeated, also after the record has
-- passed to a later series of calls.
--
-- KEYS  1 debounce:<name>, 2 unacked, 3 expiry, 4 debounced
-- ARGV  1 the message's field in `unacked`, 2 the version of the message that the worker has (turn.lua), 3 what to do
--       if there is a later one: 'close' anyway, 'pin' it, or 'leave' it
-- Returns { 0 if a later call has deleted the message, the entry of the later call that has taken over its turn or nil,
--           the entry's version }.
--- @include "redis/lua/clock.lua"
--- @include "redis/lua/full-memory.lua"
--- @include "features/admission/debounce/lua/turn.lua"

-- The closed record still tells a call that is resent after an outage that it is not the newest.
local CLOSED_SECONDS = 3600

local name_key, unacked_key, expiry_key, open_key = unpack(KEYS)
local field, version, on_newer = unpack(ARGV)

local function close()
  redis.call('HDEL', name_key, 'entry', 'pinned')
  redis.call('HSET', name_key, 'closed', 1)
  redis.call('PERSIST', name_key)
  redis.call('ZADD', expiry_key, now_seconds + CLOSED_SECONDS, name_key)
  redis.call('ZREM', open_key, name_key)
end

local entry = redis.call('HGET', unacked_key, field)
local tag, newest = unpack(redis.call('HMGET', name_key, 'tag', 'entry'))
if tag == field then
  allow_when_full(expiry_key)
  if entry and newest and version_of(entry) ~= version_of(newest) then
    entry = overwrite_entry(unacked_key, field, entry, newest)
  end
  if not entry or version_of(entry) == version or on_newer == 'close' then
    close()
  elseif on_newer == 'pin' then
    redis.call('HSET', name_key, 'pinned', now)
  end
end
local stored_version = entry and version_of(entry) or version
return { (entry or tag == field) and 1 or 0, stored_version ~= version and entry, stored_version }
