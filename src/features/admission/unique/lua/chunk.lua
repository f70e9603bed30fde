-- Runs a script's function for each call of a chunk (`defineChunk` in ../scripts.ts).
--
-- ARGV   2 the names of a call's fields, separated by spaces, 3... the values of each call ('' for nil)
--- @include "redis/lua/clock.lua"

-- Passes each call to `handle`, as a table with the named fields and `now`. `now` is Redis' time in Unix seconds, plus
-- a microsecond for each call, so that the times show which call came first.
--
-- Returns a JSON object for each call: the table that `handle` returned, or { error }. An error in one call does not
-- affect the others. The exception is a full Redis: it refuses only the first write, and the whole script fails.
local function each_call(handle)
  local names, replies = {}, {}
  for name in string.gmatch(ARGV[2], '%S+') do names[#names + 1] = name end
  for first = 3, #ARGV, #names do
    local call = { id = '', now = tonumber(now) + (#replies + 1) / 1e6 }
    for i, name in ipairs(names) do
      if ARGV[first + i - 1] ~= '' then call[name] = ARGV[first + i - 1] end
    end
    local is_done, reply = pcall(handle, call)
    replies[#replies + 1] = is_done and reply or { error = type(reply) == 'table' and reply.err or reply }
    local failure = replies[#replies].error
    if failure and string.find(failure, 'OOM command', 1, true) then return redis.error_reply(failure) end
  end
  for i, reply in ipairs(replies) do replies[i] = cjson.encode(reply) end
  return replies
end
