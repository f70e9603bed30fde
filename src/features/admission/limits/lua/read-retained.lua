-- Lists one page of the retained permits.
--
-- KEYS  1 kept    ARGV  1 cursor
-- Returns { next cursor, { limit key, task id, ... } }.

--- @include "features/admission/limits/lua/records.lua"

local cursor, page = unpack(redis.call('HSCAN', KEYS[1], ARGV[1], 'COUNT', 500))
local rows = {}
for i = 1, #page, 2 do rows[i], rows[i + 1] = decode_retained(page[i + 1]).limit_key, page[i] end
return { cursor, rows }
