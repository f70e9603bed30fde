-- Corrects holder records after Redis has lost writes.
--
-- The record of a call that has left its worker stops living as long as that worker. It is not deleted, because its
-- message may be back: like any other, it now lasts while that message exists. A call that is still running gets its key
-- again, unless another call has taken it.
--
-- KEYS, ARGV  as in records.lua and chunk.lua. CORRECT_UNIQUE in ../scripts.ts names the fields of a call.
-- Reply       for each call, { isRestored: true if it has got its key again }
--- @include "redis/lua/full-memory.lua"
--- @include "features/admission/unique/lua/chunk.lua"
--- @include "features/admission/unique/lua/records.lua"

local function correct(call)
  local holder = load_holder(call.name)
  if call.id == '' then
    if holder and holder.by == call.instance and holder.tag == call.tag and holder.early then
      holder.early = nil
      save_holder(call.name, holder)
    end
  elseif not holder then
    -- Its message may be lost too, so the record must not depend on that.
    save_holder(call.name, {
      id = call.id, tag = call.tag, queue = call.queue, by = call.instance, since = tonumber(call.since) or call.now,
      early = true, intermediate = call.is_intermediate and true,
    })
    return { isRestored = true }
  end
  return {}
end

allow_when_full(holders_key)
return each_call(correct)
