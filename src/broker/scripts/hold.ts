/**
 * Lua pieces shared by the scripts that put a message into kombu's `unacked`.
 *
 * An entry that kombu cannot load or restore kills Python members, so nothing enters that Lua is not sure of. Lua's own
 * JSON reader is laxer than Python's in some places and stricter in others; whatever might be read differently is
 * doubtful, and set aside for the full check in JavaScript. Envelopes as kombu and celeriac write them never are.
 */

/** The word by which a script refuses who is no member. */
export const NO_MEMBER = 'NOMEMBER';

/**
 * Redis keeps a small sorted set or hash as a list, of which each write reads all. While one member is as long as this, it makes
 * a tree or a table of it, and leaves it so.
 */
export const LONG = `string.rep('-', 100)`;
/** For fewer members than that it does not pay. */
export const MANY = 30;

/** Envelopes larger than this are judged by the full check: a quick look at them would not be quick. */
export const JUDGE_BYTES = 65_536;

/** `seconds.microseconds` of Redis' clock, as text: the same text is the score in both sorted sets of the fence. */
export const NOW = `
local t = redis.call('TIME')
local now = string.format('%d.%06d', tonumber(t[1]), tonumber(t[2]))
`;

/** `tick()`: one microsecond after the other from `now` on, as scores: what is held together goes back in its order. */
export const TICK = `
local seconds, micros = tonumber(t[1]), tonumber(t[2])
local function tick()
  local score = string.format('%d.%06d', seconds, micros)
  micros = micros + 1
  if micros == 1000000 then seconds, micros = seconds + 1, 0 end
  return score
end
`;

/**
 * Refuses a caller whose membership is gone: others recovered what it held and will not look again. `member_key` is its
 * record. Such a call was sent before its sender was stopped, or is sent again after it had been cut off.
 */
export const MEMBERS_ONLY = `
if redis.call('EXISTS', member_key) == 0 then return redis.error_reply('${NO_MEMBER} the lease ran out') end
`;

/**
 * `judge(message, most_bytes)`: its delivery tag when it may surely enter `unacked`, its eta header and its task; else nil.
 * A large one is judged without its body.
 *
 * Scans with patterns cost Lua 5 to 17 ns a byte, plain finds next to nothing: so plain finds look, and a pattern only
 * confirms. Measured on Redis 7.0.15 with a message of 939 bytes: 11 us, of which the JSON reader takes 5; with patterns
 * alone 70 us.
 */
export const JUDGE = `
local json = cjson
if cjson.new then
  json = cjson.new()
  json.decode_invalid_numbers(false)
  json.decode_max_depth(100)
end
local find, byte = string.find, string.byte
local controls = {}
for code = 0, 31 do controls[code] = string.char(code) end
local digits = string.rep('%d', 40)

-- Numbers that C's strtod takes and Python does not: "1." and "-.5".
local function odd_number(m)
  local dot = find(m, '.', 1, true)
  while dot do
    local before, _, after = byte(m, dot - 1, dot + 1)
    local ends = not after or after < 48 or after > 57
    if before == 45 or (ends and before and before >= 48 and before <= 57) then
      return find(m, '[:,%[]%s*%-?%d+%.%D') or find(m, '[:,%[]%s*%-%.')
    end
    dot = find(m, '.', dot + 1, true)
  end
end

-- A body without escapes, as base64 is, is one string to every reader. Whoever writes envelopes begins with it.
local function without_body(m)
  local _, opens = find(m, '^{"body": ?"')
  local closes = opens and find(m, '"', opens + 1, true)
  if not closes or (find(m, '\\\\', opens, true) or closes) < closes then return m end
  return '{"body":"' .. string.sub(m, closes)
end

local function judge(whole, most_bytes)
  if #whole > most_bytes then return nil end
  local m = #whole > 4300 and without_body(whole) or whole
  if #m > ${JUDGE_BYTES} then return nil end
  -- Python refuses control characters inside strings; as white space between tokens they are rare enough
  for code = 0, 31 do
    if find(whole, controls[code], 1, true) then return nil end
  end
  if find(m, '"__type__"', 1, true) then return nil end
  -- no encoder escapes ASCII letters: somebody hides a key
  if find(m, '\\\\u00', 1, true) and find(m, '\\\\u00[4-7]') then return nil end
  if odd_number(m) then return nil end
  -- Python reads no integer beyond 4,300 digits
  if #m > 4300 and find(m, digits) then return nil end
  local ok, e = pcall(json.decode, m)
  if not ok or type(e) ~= 'table' then return nil end
  local h, p = e.headers, e.properties
  if type(h) ~= 'table' or type(p) ~= 'table' then return nil end
  local d = p.delivery_info
  if type(d) ~= 'table' or h[1] ~= nil or d[1] ~= nil then return nil end
  -- an empty array and an empty object decode alike
  if (next(h) == nil or next(d) == nil) and find(m, '%[%s*%]') then return nil end
  local tag = p.delivery_tag
  -- as a field it must survive the way through texts and back: bytes that are not UTF-8 do not
  if type(tag) ~= 'string' or tag == '' or find(tag, '[^ -~]') then return nil end
  -- Python's restore fails at an infinite number
  if p.priority == math.huge or p.priority == -math.huge then return nil end
  return tag, h.eta, h.task
end
`;

/**
 * `is_later(eta)`: whether an `eta` header names a time to come. It only sizes what is taken, JavaScript decides: so a
 * text that is no ISO 8601 time as Python writes it is not for later, and Redis' clock is good enough.
 */
export const IS_LATER = `
local function is_later(eta)
  if type(eta) ~= 'string' then return false end
  local y, mo, d, hh, mi, ss, zone = string.match(eta, '^(%d%d%d%d)-(%d%d)-(%d%d)T(%d%d):(%d%d):(%d%d)(.*)$')
  if not y then return false end
  -- days since 1970, counted in years that begin in March, so that a leap day comes last
  local shifted = (mo + 9) % 12
  local year = shifted > 9 and y - 1 or y + 0
  local days = 365 * year + math.floor(year / 4) - math.floor(year / 100) + math.floor(year / 400)
    + math.floor((153 * shifted + 2) / 5) + d - 719469
  local sign, oh, om = string.match(zone, '([+-])(%d%d):?(%d%d)')
  local offset = sign and (sign .. oh) * 3600 + (sign .. om) * 60 or 0
  return days * 86400 + hh * 3600 + mi * 60 + ss - offset > tonumber(t[1])
end
`;

/**
 * `hold(message, tag, queue_json)`: writes the entry and returns its field, which never is ''. Copies of one publish share
 * their tag: where the field exists, a fresh one is made, since kombu's restore reads only the value. Index entries gather in `index`.
 */
export const HOLD = `
${TICK}
local index = {}
local function hold(m, tag, queue_json)
  local entry = '[' .. m .. ', "", ' .. queue_json .. ']'
  local field = tag ~= '' and tag or ':' .. now
  local n = 0
  while redis.call('HSETNX', unacked_key, field, entry) == 0 do
    n = n + 1
    field = tag .. ':' .. now .. ':' .. n
  end
  index[#index + 1] = tick()
  index[#index + 1] = field
  return field
end
local function write_index()
  local n = #index
  local i = 1
  local long = n > ${MANY * 2} and ${LONG}
  if long then
    redis.call('ZADD', index_key, now, long)
    redis.call('ZADD', held_key, now, long)
  end
  while i <= n do
    local last = math.min(i + 1999, n)
    redis.call('ZADD', index_key, unpack(index, i, last))
    redis.call('ZADD', held_key, unpack(index, i, last))
    i = last + 1
  end
  if long then
    redis.call('ZREM', index_key, long)
    redis.call('ZREM', held_key, long)
  end
end
`;
