-- Find the keys of locks, a page at a time. They are told from other data by their values:
-- see newValue in package redlock.
-- KEYS[1]  epoch, which is not read
-- ARGV[1]  pattern of the keys   ARGV[2]  where to go on, or '' to begin
-- Reply    {where to go on or '0' at the end, key, key, …}
local char = '[%w_-]'
local ours = '^' .. char:rep(11) .. '~?' .. char:rep(27)

-- short is false for a value that is too long for a lock: to read a page of large values
-- would stall the server. STRLEN is not among the least rights, so it may be missing.
local may = redis.acl_check_cmd or function() return true end -- Redis 7, and logs no denial
local function short(key)
  local size = may('STRLEN', key) and redis.pcall('STRLEN', key)
  return type(size) ~= 'number' or size < 2000 -- see maxMeta
end

local page = redis.call('SCAN', ARGV[2] == '' and '0' or ARGV[2], 'MATCH', ARGV[1], 'COUNT', 1000)
local reply = {page[1]}
for _, key in ipairs(page[2]) do
  local left = redis.pcall('PTTL', key) -- pcall: the user may have no right to the key
  local value = type(left) == 'number' and left >= 0 and short(key) and redis.pcall('GET', key)
  if type(value) == 'string' and (value == marker or value:find(ours .. '$') or value:find(ours .. ':')) then
    reply[#reply + 1] = key
  end
end
return reply
