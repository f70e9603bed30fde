-- Lists the keys that are recorded under a worker's id. Read-only.
--
-- KEYS   as in records.lua
-- ARGV   2 instance, 3 cursor of a scan for the keys that it holds after an early ack, or '' for no scan,
--        4... names of further records to read
-- Reply  { next cursor, { name, delivery tag, ... } }
--- @include "features/admission/unique/lua/records.lua"

local instance, cursor, found = ARGV[2], ARGV[3], {}

local function add(name, packed, must_be_early)
  local holder = packed and string.find(packed, instance, 1, true) and decode(packed)
  if holder and holder.by == instance and (holder.early or not must_be_early) then
    found[#found + 1], found[#found + 2] = name, holder.tag or ''
  end
end

for i = 4, #ARGV do add(ARGV[i], redis.call('HGET', holders_key, ARGV[i]), false) end
if cursor == '' then return { '0', found } end
local page = redis.call('HSCAN', holders_key, cursor, 'COUNT', 1000)
for i = 1, #page[2], 2 do add(page[2][i], page[2][i + 1], true) end
return { page[1], found }
