-- This script reads one page of the list of long locks (R19) or of placeholders (R11). Pages go by
-- score, not by position, so that releases between two pages hide no entry.
--
-- KEYS[1]     the epoch
-- KEYS[2]     the counters
-- ARGV[1]     the cursor, or '' for the first page
-- ARGV[2]     the number of nodes
-- ARGV[3]     the eviction state; see evictions.lua
-- ARGV[4]     '1' for the list of placeholders, else ''
-- Result      {votes, data, cursor, locks}, or the abstention that check_voter returns:
--             votes: 1 if this node votes, else 0
--             data: a text that changes when the node loses data
--             cursor: that of the next page, or '' after the last
--             locks: for each entry its key, its value, and the ms that the value has left, or 0 if the
--               value is gone or is a placeholder that the user may not copy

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

-- add_entries adds entries, each followed by its score, to the page. It returns the error of Redis if the
-- user may not read the key of a long lock, and otherwise nil.
local function add_entries(entries)
  for i = 1, #entries, 2 do
    local entry = entries[i]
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
    table.insert(locks, in_use and entries[i + 1] - now_millis() or 0)
    bytes = bytes + #entry
  end
end

-- The page grows in steps, because names may be so long that few fill it. A step ends at a score, and
-- takes all entries that have this score.
local entries_per_step = 25
local last_score = math.max(now_millis(), tonumber(ARGV[1]) or 0)
while last_score and #locks < 3 * ${long_locks_per_page} and bytes < ${long_lock_page_bytes} do
  local from = string.format('(%.0f', tonumber(last_score))
  last_score = redis.call('ZRANGEBYSCORE', list_key, from, '+inf', 'WITHSCORES', 'LIMIT', entries_per_step - 1, 1)[2]
  local failure = add_entries(redis.call('ZRANGEBYSCORE', list_key, from, last_score or '+inf', 'WITHSCORES'))
  if failure then
    return failure
  end
end
local cursor = last_score and string.format('%.0f', tonumber(last_score)) or ''
return {votes and 1 or 0, data, cursor, locks}
