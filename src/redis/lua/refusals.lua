-- Returns true for the error of a server that refuses every write. A send must then fail as a whole, and not for each
-- message. Only then does the client look for the new primary (READONLY), or a worker repeat the call
-- (../connection/write-stops.ts, ../memory/overdraft.ts). Redis refuses only a script's first write in these ways.
local function refuses_all_writes(message)
  for _, code in ipairs({ 'READONLY', 'MISCONF', 'NOREPLICAS', 'OOM ' }) do
    if string.find(message, code, 1, true) then return true end
  end
  return false
end
