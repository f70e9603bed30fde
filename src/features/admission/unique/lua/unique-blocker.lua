-- Returns the key (task option `unique`) that a postponed message is waiting for. Read-only.
--
-- KEYS   as in records.lua
-- ARGV   2 task id, 3 the message's field in `unacked`
-- Reply  { key, 1 if it has joined a task, id of that task or else of the key's holder (nil if none) },
--        or nil if the message waits for no key
--- @include "features/admission/unique/lua/waiters.lua"

local key = redis.call('GET', key_awaited_unique(prefix, ARGV[3]))
local waiter = key and load_waiter({ key = key, id = ARGV[2], tag = ARGV[3] })
if not waiter then return nil end
return { key, waiter.of and 1 or 0, waiter.of or (load_holder(key) or {}).id }
