-- Builds the names of admission's keys that a script only discovers at runtime. Each function mirrors a member of
-- `admissionKeys` (../keys.ts), which documents the key.
--- @include "broker/lua/keys.lua"

local function key_limits(own) return own .. 'limits' end
local function key_permits(own, instance) return own .. 'slots:' .. instance end
local function key_running(own, limit_key) return own .. 'running:' .. limit_key end
local function key_rate(own, limit_key) return own .. 'rate:' .. limit_key end
local function key_postponed(own) return own .. 'postponed' end
local function key_retained(own) return own .. 'kept' end
local function key_retained_checks(own) return own .. 'kept-checks' end
local function key_uniques(own) return own .. 'uniques' end
local function key_unique(own, name) return own .. 'unique:' .. name end
local function key_waiting_unique(own, name) return own .. 'waiting-unique:' .. name end
local function key_awaited_unique(own, field) return own .. 'awaited-unique:' .. field end
