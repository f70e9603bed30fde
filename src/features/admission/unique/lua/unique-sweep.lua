-- Scans one page of unique keys, and frees each key whose holder (the call that has it) no longer exists. Otherwise
-- such a key would stay until another call requests it.
--
-- KEYS   as in records.lua
-- ARGV   2 cursor, 3 '1' if live workers may look dead after an outage, 4... tokens of holders that a search did
--        not find
-- Reply  { next cursor, number deleted, the holders to search for: { id, queue, token, 1 if older than a day, ... } }
--- @include "redis/lua/clock.lua"
--- @include "redis/lua/full-memory.lua"
--- @include "features/admission/unique/lua/release-key.lua"
--- @include "features/admission/unique/lua/holder-liveness.lua"

local cursor, is_unsure, time = ARGV[2], ARGV[3] == '1', tonumber(now)
local missing = {}
for i = 4, #ARGV do missing[ARGV[i]] = true end

allow_when_full(holders_key)
local page = redis.call('HSCAN', holders_key, cursor, 'COUNT', 100)
local deleted, unseen = 0, {}
for i = 1, #page[2], 2 do
  local holder = decode(page[2][i + 1])
  local liveness = 'gone'
  if holder and holder.id then liveness = liveness_of(holder, time, is_unsure) end
  if liveness == 'gone' or (not liveness and missing[token_of(holder)]) then
    hand_over(page[2][i], holder or {})
    deleted = deleted + 1
  elseif not liveness then
    local is_old = holder.since < time - DAY and 1 or 0
    for _, value in ipairs({ holder.id, holder.queue or '', token_of(holder), is_old }) do
      unseen[#unseen + 1] = value
    end
  end
end
return { page[1], deleted, unseen }
