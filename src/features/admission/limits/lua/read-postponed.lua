-- Reads the ends of postponements.
--
-- KEYS  1 postponed    ARGV  1 prefix, 2... limit keys
-- Returns { limit key, end in Unix milliseconds, ... } for those that are postponed.

--- @include "features/admission/limits/lua/postponements.lua"

local ledger, reply = open_ledger(ARGV[1]), {}
for i = 2, #ARGV do
  local ends = postponed_until(ledger, ARGV[i])
  if ends then reply[#reply + 1], reply[#reply + 2] = ARGV[i], math.ceil(ends * 1000) end
end
return reply
