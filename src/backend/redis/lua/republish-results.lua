-- Publishes stored result metas again. A result that was deleted in the meantime is skipped.
--
-- KEYS  the result keys, which are also the names of the channels

for _, key in ipairs(KEYS) do
  local value = redis.pcall('GET', key)
  if type(value) == 'string' then redis.call('PUBLISH', key, value) end
end
