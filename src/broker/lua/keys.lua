-- Builds the names of keys that a script only discovers at runtime. All other keys are passed in KEYS.
--
-- `own` is the prefix of celeriac's keys (BrokerKeys.own). Each function mirrors a member of BrokerKeys (base/keys.ts),
-- which documents the key. test/integration/broker/lua-keys.test.ts checks that they match.

local function key_member(own, instance) return own .. 'member:' .. instance end
local function key_held(own, instance) return own .. 'held:' .. instance end
local function key_consumers(own, queue) return own .. 'consumers:' .. queue end
local function key_parked(own, queue) return own .. 'parked:' .. queue end
local function key_revoked(own) return own .. 'revoked' end
local function key_revoke_log(own) return own .. 'revoke-log' end

-- Keys of wait lists and positions. `escaped_queue` is a queue name with `%` and `:` percent-encoded.
local function key_queues_of(own, limit_key) return own .. 'queues:' .. limit_key end
local function key_wait_list(own, escaped_queue, limit_key) return own .. 'line:' .. escaped_queue .. ':' .. limit_key end
local function key_wait_lists(own, escaped_queue) return own .. 'lines:' .. escaped_queue end
local function key_unsorted(own, escaped_queue) return own .. 'unsorted:' .. escaped_queue end
local function key_unsorted_steps(own, escaped_queue) return own .. 'unsorted-steps:' .. escaped_queue end
local function key_waiting(own, escaped_queue) return own .. 'waiting:' .. escaped_queue end
