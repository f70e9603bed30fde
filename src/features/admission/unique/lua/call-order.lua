-- Decides which of two calls is older, for the mode 'after'. Each argument is a record with `since` and, if known,
-- `arrival` (see ../README.md).

-- Returns a negative number if `a` is older than `b`, a positive number if it is newer, and 0 if neither is.
--
-- A call without a send time counts as sent when it left its list. That is too late to be compared with a real send
-- time, so two calls from the same list are compared by their positions instead.
local function compare_age(a, b)
  local x, y = a.arrival, b.arrival
  if x and y and x.list == y.list and not (x.is_stamped and y.is_stamped) then return x.position - y.position end
  return a.since - b.since
end

-- Returns true if a call is no newer than the newest call that has run, which `last` records.
local function is_superseded(call, last) return compare_age(call, { since = last.at, arrival = last.arrival }) <= 0 end
