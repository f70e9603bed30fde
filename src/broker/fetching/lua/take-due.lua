-- Takes the ETA messages that are due by the Redis clock, and makes the calling worker their owner. Each queue lists
-- its ETA messages in a `parked` set. If a Python worker has already restored a message, it is only removed from that
-- set.
--
-- KEYS  1 unacked, 2 unacked_index, 3 held, 4 member, 5... parked sets
-- ARGV  1 maximum number of messages, 2 byte count at which taking stops, 3 messages that need a position (JSON or ''),
--       4 the digests of the entries whose bodies the caller has, 5... the queue name of each parked set, as JSON
-- Returns { { position of the parked set, field, entry, ... }, seconds until the next message is due, or nil }.

--- @include "redis/lua/full-memory.lua"
--- @include "broker/lua/fence.lua"
--- @include "broker/lua/membership.lua"
--- @include "broker/lua/scores.lua"
--- @include "broker/fetching/lua/numbering.lua"
--- @include "broker/places/lua/message-body.lua"

local unacked_key, index_key, held_key, member_key = unpack(KEYS, 1, 4)
local count_left, bytes_left = tonumber(ARGV[1]), tonumber(ARGV[2])
local numbering = begin_numbering(ARGV[3])

local refusal = refuse_non_member(member_key)
if refusal then return refusal end
allow_when_full(held_key)

-- Gives the message in an entry of `unacked` a position if it needs one. Returns the entry.
local function number_entry(field, entry, queue)
  local rest = string.sub(entry, 2)
  local treatment = queue and treatment_of(numbering, queue, rest)
  if not treatment then return entry end
  local message, position = numbered(numbering, queue, treatment, rest)
  if treatment == 'ordered' then add_unsorted(numbering, queue, field, message, position, true) end
  if message == rest then return entry end
  redis.call('HSET', unacked_key, field, '[' .. message)
  return '[' .. message
end

-- Returns the digest that replaces the entry's body in the reply, or nil (holding/parked-bodies.ts).
local function digest_if_kept(entry)
  local digest = ARGV[4] ~= '' and find_body(entry) > 0 and redis.sha1hex(without_body(entry))
  return digest and string.find(ARGV[4], digest, 1, true) and digest
end

local taken, soonest = {}, math.huge
for position = 1, #KEYS - 4 do
  local parked_key = KEYS[4 + position]
  while count_left > 0 and bytes_left > 0 do
    local due = redis.call('ZRANGEBYSCORE', parked_key, '-inf', now, 'WITHSCORES', 'LIMIT', 0, math.min(count_left, 500))
    if #due == 0 then break end
    for i = 1, #due, 2 do
      if bytes_left <= 0 then break end
      local field = due[i]
      local entry = is_current(index_key, field, due[i + 1]) and redis.call('HGET', unacked_key, field)
      if entry then
        local digest = digest_if_kept(entry)
        if numbering then entry = number_entry(field, entry, numbering.queues[ARGV[4 + position]]) end
        set_owner(index_key, held_key, field, next_score())
        local n = #taken
        taken[n + 1], taken[n + 2], taken[n + 3] = position, field, digest and with_body(entry, digest) or entry
        count_left, bytes_left = count_left - 1, bytes_left - #entry
      end
      redis.call('ZREM', parked_key, field)
    end
  end
  local first_eta = redis.call('ZRANGE', parked_key, 0, 0, 'WITHSCORES')[2]
  if first_eta then soonest = math.min(soonest, tonumber(first_eta)) end
end
if numbering then end_numbering(numbering) end
return { taken, soonest < math.huge and string.format('%.6f', soonest - tonumber(now)) }
