-- This script lists one page of the keys that hold locks. It tells them from other data by the form of
-- their values; see values.go in package protocol.
--
-- KEYS[1]     the epoch, which is not read
-- ARGV[1]     the pattern of the keys
-- ARGV[2]     the cursor, or '' for the first page
-- Result      {the next cursor or '0' at the end, key, key, …}

local char = '[%w_-]'
local lock_value_pattern = '^' .. char:rep(${locker_id_length}) .. '~?' .. char:rep(27)

-- Redis 7 can check a permission without logging a denial.
local is_allowed = redis.acl_check_cmd or function() return true end

-- is_short returns false for a value that is too long for a lock, because reading a page of large
-- values would stall the server. STRLEN is not among the required permissions, so it may be denied.
local function is_short(key)
  local size = is_allowed('STRLEN', key) and redis.pcall('STRLEN', key)
  return type(size) ~= 'number' or size <= ${max_whole_value}
end

-- is_readers_marker also accepts the marker of another namespace, whose readers hold the key all the same.
local function is_readers_marker(value)
  return string.find(value .. ':', '${readers_marker}:', 1, true) == 1
end

local page = redis.call('SCAN', ARGV[2] == '' and '0' or ARGV[2], 'MATCH', ARGV[1], 'COUNT', 1000)
local reply = {page[1]}
for _, key in ipairs(page[2]) do
  -- The user may have no right to this key.
  local left = redis.pcall('PTTL', key)
  local is_undeclared = type(left) == 'table' and string.find(left.err, 'undeclared key', 1, true)
  -- Redis 8 and Valkey use the same words while a hash slot is migrated.
  if is_undeclared and not string.find(left.err, 'during rehashing', 1, true) then
    -- Dragonfly rejects every key by default, so skipping them would report that no lock is held.
    return left
  end
  local value = type(left) == 'number' and left >= 0 and is_short(key) and redis.pcall('GET', key)
  if type(value) == 'string' and (is_readers_marker(value) or value:find(lock_value_pattern .. '$') or value:find(lock_value_pattern .. ':')) then
    reply[#reply + 1] = key
  end
end
return reply
