-- This script reads one page of the list of long locks (R19) or of placeholders (R11). The cursor is
-- the score and the text of the last entry that was read. A rank would skip entries after a release, and
-- a score alone could not divide the many entries that may expire at one instant.
--
-- KEYS[1]     the epoch
-- KEYS[2]     the counters
-- ARGV[1]     the cursor, or '' for the first page
-- ARGV[2]     the number of nodes
-- ARGV[3]     the eviction state; see evictions.lua
-- ARGV[4]     '1' for the list of placeholders, else ''
-- ARGV[5]     how many bytes of keys and values fill the page, or 0 for the largest size
-- Result      {votes, data, cursor, locks, unread}, or the abstention that check_voter returns:
--             votes: 1 if this node votes, else 0
--             data: a text that changes when the node loses data
--             cursor: that of the next page, or '' after the last
--             locks: for each entry its key, its value, and the ms that the value has left, or 0 if the
--               value is gone or is a placeholder that the user may not copy
--             unread: the number of entries after this page

local votes, epoch, abstention = check_voter(KEYS[1], KEYS[2], ARGV[2], ARGV[3])
if abstention then
  return abstention
end
local data = read_identity() .. '|' .. (epoch and string.format('%.0f', epoch.admitted) or '')

-- An eviction may delete a key, its set of readers or the record of a Resume, and leave the list. So until
-- such a node has caught up, its list counts whatever the keys hold.
local trusts_list = not votes and may_have_evicted(ARGV[3])

local locks = {}
local bytes = 0
local reads_placeholders = ARGV[4] == '1'
local list_key = reads_placeholders and placeholders_key or long_locks_key

-- may_write returns false if the user may only read a key. Such permissions came with acl_check_cmd, in Redis 7.
local function may_write(key)
  local is_allowed = rawget(redis, 'acl_check_cmd')
  return not is_allowed or is_allowed('SET', key, '')
end

-- sorts_after compares two texts by their bytes, as a sorted set does. Lua's own comparison depends on the
-- server's locale. Names may have a long common prefix, so the search for a difference begins with wide steps.
local function sorts_after(a, b)
  local i = 1
  for _, width in ipairs({256, 1}) do
    while i <= #a and string.sub(a, i, i + width - 1) == string.sub(b, i, i + width - 1) do
      i = i + width
    end
  end
  return (string.byte(a, i) or -1) > (string.byte(b, i) or -1)
end

local cursor_score, cursor_entry = string.match(ARGV[1], '^(%d+):(.*)')
cursor_score = tonumber(cursor_score or -1)

-- is_unread returns true if the entry at a rank exists, has not expired, and comes after the cursor. Rank 0 has
-- the latest expiry, because ZREVRANGE is the only command for ranks that the documented ACL allows.
local function is_unread(rank)
  local entry, score = unpack(redis.call('ZREVRANGE', list_key, rank, rank, 'WITHSCORES'))
  score = (score or 0) + 0 -- In miniredis, tonumber rejects a score such as 9e+12.
  local follows_cursor = score > cursor_score or score == cursor_score and sorts_after(entry, cursor_entry)
  return follows_cursor and score > now_millis()
end

-- A binary search counts the unread entries. It works even if the cursor's own entry was released or extended.
local unread, stride = 0, 1
while is_unread(stride - 1) do
  stride = 2 * stride
end
while stride > 1 do
  stride = stride / 2
  if is_unread(unread + stride - 1) then
    unread = unread + stride
  end
end

-- add_entry adds an entry to the page. It returns the error of Redis if the user may not read the key of
-- a long lock, and otherwise nil.
local function add_entry(entry, score)
  local key, value = split_entry(entry)
  local holder = redis.pcall('GET', key)
  local is_unreadable = type(holder) == 'table' and not string.find(holder.err, 'WRONGTYPE', 1, true)
  if is_unreadable and not reads_placeholders then
    return holder
  end
  -- The placeholder of another application must not keep this one from copying its own.
  local is_skipped = reads_placeholders and (is_unreadable or not may_write(key))
  local in_use = not is_skipped and (trusts_list or type(holder) == 'string' and is_in_use(key, value, holder))
  table.insert(locks, key)
  table.insert(locks, value)
  table.insert(locks, in_use and score - now_millis() or 0)
  bytes = bytes + #key + #value
end

local max_bytes = ARGV[5] == '0' and ${long_lock_page_bytes} or tonumber(ARGV[5])

local function is_complete()
  return unread == 0 or #locks >= 3 * ${long_locks_per_page} or bytes >= max_bytes
end

-- The page grows in steps, because names may be so long that few fill it.
local entries_per_step = 25
local last_entry, last_score
while not is_complete() do
  local entries = redis.call('ZREVRANGE', list_key, math.max(0, unread - entries_per_step), unread - 1, 'WITHSCORES')
  for i = #entries - 1, 1, -2 do
    last_entry, last_score = entries[i], entries[i + 1]
    local failure = add_entry(last_entry, last_score)
    if failure then
      return failure
    end
    unread = unread - 1
    if is_complete() then
      break
    end
  end
end
local cursor = unread > 0 and string.format('%.0f:', last_score + 0) .. last_entry or ''
return {votes and 1 or 0, data, cursor, locks, unread}
