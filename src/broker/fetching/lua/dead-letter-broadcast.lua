-- Stores the dead letter of a broadcast, which has no entry in `unacked`.
--
-- KEYS  1 dead letter stream    ARGV  1 maximum stream length, 2... fields and values of the dead letter

--- @include "broker/lua/dead-letter.lua"

add_dead_letter(KEYS[1], unpack(ARGV))
return 1
