-- Deregisters an instance that has no messages left: either the caller itself or a dead worker. A dead worker's
-- bindings are removed in the same step, because only its record lists them. They are kept if a live worker has the
-- same node name, and therefore the same bindings.
--
-- KEYS  1 members, 2 member, 3 answers, 4 expiry, 5 held, 6 aside, then inboxes, then consumers sets, then binding sets,
--       then the records of peers
-- ARGV  1 instance, 2 '1' if it must be dead, 3 number of consumers sets, 4 prefix of celeriac's keys,
--       5 number of peers, 6... the binding to remove from each set
-- Returns whether the instance was deregistered.

--- @include "redis/lua/clock.lua"
--- @include "broker/lua/keys.lua"
--- @include "broker/lua/membership.lua"

local members_key, member_key, answers_key, expiry_key, held_key = unpack(KEYS, 1, 5)
local instance, must_be_dead, own = ARGV[1], ARGV[2] == '1', ARGV[4]
local last_binding = #KEYS - tonumber(ARGV[5])
local last_consumers = last_binding - (#ARGV - 5)
local last_inbox = last_consumers - tonumber(ARGV[3])

-- Gives the keys listed in `expiry` a real TTL. Called when the last worker leaves, because no worker remains to delete
-- them. Only the first 5,000 keys are handled, and the rest stay listed for the next worker.
local function leave_expiry_to_redis()
  local max_count = 5000
  local listed = redis.call('ZRANGE', expiry_key, 0, max_count - 1, 'WITHSCORES')
  for i = 1, #listed, 2 do
    local seconds = redis.pcall('TTL', listed[i])
    -- On a server that refuses undeclared keys, they all stay listed.
    if type(seconds) ~= 'number' then return end
    if seconds == -1 then redis.call('EXPIREAT', listed[i], listed[i + 1]) end
    if seconds == -2 then redis.call('ZREM', expiry_key, listed[i]) end
  end
  if #listed > 0 and #listed < 2 * max_count then redis.call('EXPIREAT', expiry_key, listed[#listed]) end
end

local function is_alive(node)
  for _, living in ipairs(with_lease(members_key, now_seconds)) do
    -- The record of a peer that has only just joined is not in KEYS. If the server refuses it, keep the bindings.
    local name = redis.pcall('HGET', key_member(own, living), 'node')
    if name == node or type(name) == 'table' then return true end
  end
  return false
end

if must_be_dead and has_lease(members_key, instance, now_seconds) then return false end
if redis.call('ZCARD', held_key) > 0 then return false end
for i = 6, last_inbox do
  if redis.call('LLEN', KEYS[i]) > 0 then return false end
end

local node = redis.call('HGET', member_key, 'node')
redis.call('ZREM', members_key, instance)
redis.call('DEL', member_key)
-- `answers_key` caches the replies to the worker's script calls, so that a resent call does not run twice
-- (lua/once.lua). Delete it only if the worker deregisters itself. A worker that others declare dead may just be
-- disconnected, and may resend calls when it is back.
if not must_be_dead then
  redis.call('DEL', answers_key)
  redis.call('ZREM', expiry_key, answers_key)
end
if redis.call('EXISTS', members_key) == 0 then leave_expiry_to_redis() end
for i = last_inbox + 1, last_consumers do redis.call('ZREM', KEYS[i], instance) end
if last_consumers < last_binding and not is_alive(node) then
  for i = last_consumers + 1, last_binding do redis.call('SREM', KEYS[i], ARGV[5 + i - last_consumers]) end
end
return true
