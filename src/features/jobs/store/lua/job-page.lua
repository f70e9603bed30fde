-- Returns one page of job ids, newest first: the members of the first set that are also in all other sets.
--
-- KEYS   1 the set to scan, 2... the other sets
-- ARGV   1 score and 2 id after which the page starts (without an id: below that score), 3 minimum score, 4 page size,
--        5 maximum number of ids to examine, because the script blocks other clients
-- Reply  { { id, score, ... }, { id and score of the last id examined; empty at the end of the set } }

local set, score, after_id, min_score = KEYS[1], ARGV[1], ARGV[2], tonumber(ARGV[3])
local page_size, max_scanned = tonumber(ARGV[4]), tonumber(ARGV[5])
-- Compares two strings bytewise, as sorted sets do. Lua's `<` operator depends on the server's locale.
local function is_less(a, b)
  for i = 1, math.min(#a, #b) do
    local x, y = string.byte(a, i), string.byte(b, i)
    if x ~= y then return x < y end
  end
  return #a < #b
end
local at = redis.call('ZCOUNT', set, score, '+inf')
if after_id ~= '' then
  -- Find the rank at which the page starts: just after `after_id`. Several jobs can share its score, and ZREVRANGE
  -- lists
  -- those by descending id, so binary search among them for the first smaller id.
  local low, high = redis.call('ZCOUNT', set, '(' .. score, '+inf'), at
  while low < high do
    local middle = math.floor((low + high) / 2)
    if is_less(redis.call('ZREVRANGE', set, middle, middle)[1], after_id) then high = middle else low = middle + 1 end
  end
  at = low
end
local found, last, scanned = {}, {}, 0
local chunk = math.min(max_scanned, math.max(page_size, 50))
while scanned < max_scanned do
  local ids = redis.call('ZREVRANGE', set, at, at + chunk - 1, 'WITHSCORES')
  if #ids == 0 then return { found, {} } end
  for i = 1, #ids, 2 do
    if tonumber(ids[i + 1]) < min_score then return { found, {} } end
    last = { ids[i], ids[i + 1] }
    local is_in_all_sets = true
    for k = 2, #KEYS do
      if not redis.call('ZSCORE', KEYS[k], ids[i]) then is_in_all_sets = false; break end
    end
    if is_in_all_sets then
      found[#found + 1], found[#found + 2] = ids[i], ids[i + 1]
      if #found >= 2 * page_size then return { found, last } end
    end
  end
  at = at + chunk
  scanned = scanned + chunk
end
return { found, last }
