-- This file has the eviction checks that the fast path of an acquire shares with the general path (R9).
-- evictions.lua describes the eviction record and the eviction state.

-- evicted_keys returns the server's count of evictions as text, or '0' if the server hides it.
local function evicted_keys()
  -- Without the guard, scripts may lack the right to INFO.
  local allowed, stats = pcall(read_info, 'stats')
  -- A plain search finds the line much faster than a pattern does.
  local line_start = allowed and string.find(stats, '\nevicted_keys:', 1, true)
  return line_start and string.match(stats, '^\nevicted_keys:(%d+)', line_start) or '0'
end

-- evicted_since_epoch returns true if the server may have evicted a key since its epoch was written.
-- Under an eviction policy a missing record counts as an eviction: it was evicted, or the client that
-- wrote the epoch did not read the count.
local function evicted_since_epoch(eviction)
  local record = redis.call('GET', namespace .. '${evictions_key}')
  if not record then
    return eviction ~= '' or evicted_keys() ~= '0'
  end
  if evicted_keys() ~= string.match(record, '^%d+') then
    return true
  end
  -- CONFIG RESETSTAT can hide an eviction. Tokens must rise even then, so a loss of the counters counts by
  -- itself. Their key would not tell, because a renewal creates it again.
  local had_counters = string.find(record, '|counters', 1, true) ~= nil
  return had_counters and not redis.call('ZSCORE', namespace .. '${counters_key}', '${quarantine_start}')
end
