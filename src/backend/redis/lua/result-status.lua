-- Only the first bytes of a stored meta are inspected, since it may be megabytes long. JSON and msgpack metas from
-- both celeriac and Python begin with the status. Other values (YAML, which sorts its keys, or compressed data) are
-- left for the caller to decode. cjson is unsuitable because it accepts invalid JSON and rejects deep nesting.
local HEAD_END = '95'

-- Returns the status found in the first bytes of a stored meta, or nil if it cannot be determined from them.
local function status_of(head)
  local status = string.match(head, '^%s*{%s*"status"%s*:%s*"([^"\\]*)"')
  if status then return status end
  -- Not JSON, so try msgpack. The patterns match a map header (for up to 15, or up to 65535 keys), then the key
  -- "status", then a string of up to 31 bytes. That string's first byte is 160 plus its length.
  local rest = string.match(head, '^[\128-\143]\166status([\160-\191].*)') or
    string.match(head, '^\222..\166status([\160-\191].*)')
  if rest then return string.sub(rest, 2, string.byte(rest) - 159) end
  return nil
end
