-- Runs a chunk of calls in one script (../scripting/chunked-script.ts). Each call has its own range of KEYS and of ARGV.
--
-- KEYS   those of all calls, and then any that they share
-- ARGV   those of all calls, and last the numbers of keys and of arguments of each call, separated by spaces
-- Reply  for each call its reply or its error. The caller sends the calls again that the list does not reach
--- @include "redis/lua/refusals.lua"

-- A script begins no further call once its calls have gone through this many fields, which takes a few milliseconds.
local MAX_WORK = 5000

-- Returns the list of `read(first key, last key, first argument, last argument)` for all calls.
local function read_calls(read)
  local calls, key, arg = {}, 0, 0
  for keys, args in string.gmatch(ARGV[#ARGV], '(%d+) (%d+)') do
    local last_key, last_arg = key + keys, arg + args
    calls[#calls + 1] = read(key + 1, last_key, arg + 1, last_arg)
    key, arg = last_key, last_arg
  end
  return calls
end

-- Returns the replies of `handle(call)`, whose optional second result counts toward `MAX_WORK`. An error ends only its own
-- call, unless the server refuses all writes.
local function answer_calls(calls, handle)
  local replies, work = {}, 0
  for i = 1, #calls do
    local is_done, reply, fields = pcall(handle, calls[i])
    if not is_done then
      reply = { err = type(reply) == 'table' and reply.err or reply }
      if refuses_all_writes(reply.err) then return reply end
    end
    replies[i], work = reply, work + (fields or 0)
    if work > MAX_WORK then break end
  end
  return replies
end

-- Returns a function that tells whether one of these keys exists. If none does, as is usual, all checks share one command.
local function existence_of(keys)
  local is_any = #keys > 0 and redis.call('EXISTS', unpack(keys)) > 0
  return function(...) return is_any and redis.call('EXISTS', ...) > 0 end
end
