-- Writes a worker's temporary bindings, which belong to its remote-control mailbox.
--
-- KEYS  the binding set of each exchange    ARGV  1 key of kombu's binding deadlines, 2... for each key: binding,
--       exchange

--- @include "broker/lua/bind-temporary.lua"

for i, bindings_key in ipairs(KEYS) do bind_temporary(bindings_key, ARGV[2 * i], ARGV[2 * i + 1], ARGV[1]) end
return 1
