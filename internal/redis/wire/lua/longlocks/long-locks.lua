-- This file lists long locks when they are granted or extended, and reports their TTLs (R19).
--
-- A note is a record of a long lock's TTL among the node's TTLs in use. Unlike the list entry, it remains after the
-- lock is released.

-- list_exists returns false if the node has no long lock, as is usual.
local function list_exists()
  return redis.pcall('PTTL', long_locks_key) ~= -2
end

-- purge_expired removes at most limit members whose locks have expired, from the list or from the
-- tombstones. A failure is ignored, because it costs only memory.
local function purge_expired(set_key, limit)
  if redis.pcall('PTTL', set_key) == -2 then
    return
  end
  local before_now = string.format('(%.0f', read_clock_ms())
  local expired = redis.pcall('ZRANGEBYSCORE', set_key, '-inf', before_now, 'LIMIT', 0, limit)
  if #expired > 0 then
    redis.pcall('ZREM', set_key, unpack(expired))
  end
end

-- round_up_ttl rounds a TTL up to two significant digits, so that a node has few different notes.
local function round_up_ttl(ttl)
  local unit = 1
  while ttl > 100 * unit do
    unit = 10 * unit
  end
  return math.ceil(ttl / unit) * unit
end

-- longest_noted_now is the longest TTL that this run of the script has noted.
local longest_noted_now = 0
local has_purged = false

-- list_long_lock lists and notes a value that a key holds for ttl ms from now on.
local function list_long_lock(key, value, ttl, eviction)
  ttl = tonumber(ttl)
  if not has_purged then
    has_purged = true
    -- More entries go than come, so that locks which are never released do not fill the node.
    purge_expired(long_locks_key, math.min(2 * #KEYS, 1000))
  end
  -- The entry comes first, so that a user without permission for the list leaves no note to be waited out.
  redis.call('ZADD', long_locks_key, 'GT', string.format('%.0f', read_clock_ms() + ttl), list_entry(key, value))
  if ttl > longest_noted_now then
    longest_noted_now = round_up_ttl(ttl)
    record_ttl_in_use(string.format('%.0f', longest_noted_now) .. note_suffix, eviction)
  end
end

-- grant_long_lock lists a value that an acquire has set, or has found in the key. A value that was there
-- may be a copy that was pruned, and would then expire long before the client expects it to.
local function grant_long_lock(key, value, ttl, eviction)
  if redis.call('PTTL', key) < tonumber(ttl) then
    redis.call('PEXPIRE', key, ttl)
  end
  list_long_lock(key, value, ttl, eviction)
end

-- is_covered_by_quarantine returns true if a value is not listed, and quarantines are long enough for its
-- TTL although that is above the MaxTTL. That is so for a lock from before MaxTTL was lowered. It stays
-- unlisted, because the quarantine protects it better than a copy would (R9).
local function is_covered_by_quarantine(key, value, ttl, max_ttl)
  if tonumber(ttl) > longest_unlisted_ttl(max_ttl) then
    return false
  end
  local listed_until = redis.call('ZSCORE', long_locks_key, list_entry(key, value)) or 0
  return tonumber(listed_until) < read_clock_ms()
end

-- report_ttls returns the longest TTL of an unlisted lock, and that of a long lock or 0. The list counts
-- as well as the notes, because an operator may have deleted those.
local function report_ttls(max_ttl)
  local longest_unlisted, longest_note = longest_ttls(max_ttl)
  -- A user who takes no long locks may lack the right to read the list.
  local last_expiry = list_exists() and redis.pcall('ZREVRANGE', long_locks_key, 0, 0, 'WITHSCORES')[2]
  if not last_expiry then
    return longest_unlisted, longest_note
  end
  return longest_unlisted, math.max(longest_note, last_expiry - read_clock_ms())
end
