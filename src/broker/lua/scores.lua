--- @include "redis/lua/clock.lua"

-- A message in `unacked` is hidden until it has been validated: its score is the Unix time in microseconds instead of
-- seconds. That is later than any ETA, so no worker restores it after the visibility timeout. Ownership checks and
-- crash recovery work as usual.
local MIN_HIDDEN_SCORE = 1e14

local score_seconds, score_micros = now_seconds, now_micros

-- Returns increasing scores, starting at `now` and one microsecond apart, so that messages taken in one call are
-- restored in order.
local function next_score(is_hidden)
  local score = string.format(is_hidden and '%d%06d' or '%d.%06d', score_seconds, score_micros)
  score_micros = score_micros + 1
  if score_micros == 1000000 then score_seconds, score_micros = score_seconds + 1, 0 end
  return score
end
