--- @include "redis/lua/clock.lua"

local score_seconds, score_micros = now_seconds, now_micros

-- Returns increasing scores, starting at `now` and one microsecond apart, so that messages taken in one call are
-- restored in order.
local function next_score()
  local score = string.format('%d.%06d', score_seconds, score_micros)
  score_micros = score_micros + 1
  if score_micros == 1000000 then score_seconds, score_micros = score_seconds + 1, 0 end
  return score
end
