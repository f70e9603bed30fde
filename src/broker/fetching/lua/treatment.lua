-- Recognizes the messages that need a position (see fetching/numbering.ts).

--- @include "broker/fetching/lua/hints.lua"

-- Returns 'ordered', 'numbered' or nil. `numbering` is a NumberingRequest (fetching/scripts.ts), and `queue` one of its
-- queues. Errs on the safe side: every key named "task" counts, and a message that has none (protocol 1) may belong to
-- any task.
local function treatment_of(numbering, queue, message)
  if string.byte(message) ~= string.byte('{') then return nil end
  if queue.isOrdered then return 'ordered' end
  local name, at = string_after(message, '"task":')
  if not at then return numbering.unnamed end
  local treatment
  while at do
    if numbering.tasks[name] == 'ordered' then return 'ordered' end
    treatment = numbering.tasks[name] or treatment
    name, at = string_after(message, '"task":', at)
  end
  return treatment
end
