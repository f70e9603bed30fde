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

-- Keys for concurrency and rate limits. `escaped_queue` is a queue name with `%` and `:` percent-encoded.
local function key_limits(own) return own .. 'limits' end
local function key_running(own, limit_key) return own .. 'running:' .. limit_key end
local function key_rate(own, limit_key) return own .. 'rate:' .. limit_key end
local function key_queues_of(own, limit_key) return own .. 'queues:' .. limit_key end
local function key_wait_list(own, escaped_queue, limit_key) return own .. 'line:' .. escaped_queue .. ':' .. limit_key end
local function key_wait_lists(own, escaped_queue) return own .. 'lines:' .. escaped_queue end
local function key_unsorted(own, escaped_queue) return own .. 'unsorted:' .. escaped_queue end
local function key_permits(own, instance) return own .. 'slots:' .. instance end
local function key_retained(own) return own .. 'kept' end
local function key_retained_checks(own) return own .. 'kept-checks' end
local function key_waiting(own, escaped_queue) return own .. 'waiting:' .. escaped_queue end

-- Keys for the `unique` task option.
local function key_uniques(own) return own .. 'uniques' end
local function key_unique(own, name) return own .. 'unique:' .. name end
local function key_awaited_unique(own, field) return own .. 'awaited-unique:' .. field end
local function key_waiting_unique(own, name) return own .. 'waiting-unique:' .. name end
