-- Tests whether the server lets a script use a key that is not in KEYS.
--
-- KEYS  1 a key that does not exist
-- Returns the server's error, or nil.

local reply = redis.pcall('EXISTS', KEYS[1] .. ':undeclared')
return type(reply) == 'table' and reply.err
