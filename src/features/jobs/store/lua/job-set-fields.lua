-- Sets fields of a job's record (the hash `celeriac:job:<id>`) and extends its TTL.
--
-- KEYS   1 record
-- ARGV   1 minimum TTL in seconds, 2... fields and values
--- @include "features/jobs/store/lua/lifetime.lua"

set_fields(KEYS[1], unpack(ARGV))
return 1
