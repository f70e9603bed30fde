-- Returns true if the checkpoint contains progress. Every paused job has a checkpoint, because Python job managers
-- require one, but a placeholder checkpoint has `"data": null`.
local function has_progress(checkpoint_key)
  local tail = redis.call('GETRANGE', checkpoint_key, -13, -1)
  return tail ~= '' and tail ~= '"data": null}'
end
