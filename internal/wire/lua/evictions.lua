-- Included in the scripts that must know whether the server has evicted keys. (R9)
-- An eviction may have taken a lock, so it counts like a restart. The server counts
-- evictions in evicted_keys. It evicts between commands only, so the counter stands still
-- while a script runs.
--
-- redlock:evictions, a string key: evicted_keys as it was when the epoch was written,
-- followed by '|evicted' if an eviction was the reason for that. It is not a part of the
-- epoch, whose format older clients match exactly. A server that has never evicted, and
-- has no eviction policy, does not need the key.
--
-- Scripts get an argument called eviction, which is what the client knows of the server:
--   ''     it has no eviction policy
--   'may'  it has one
--   'has'  it has one, and has evicted keys; only clients without the guard say this

-- evicted_keys returns the counter as text. It is '0' if the server hides it.
local function evicted_keys()
  local stats = redis.pcall('INFO', 'stats') -- Without the guard, scripts may lack the right to INFO.
  return type(stats) == 'string' and string.match(stats, '\nevicted_keys:(%d+)') or '0'
end

-- evicted_since_epoch returns true if the server may have evicted a key since its epoch was
-- written. Under an eviction policy a missing record means yes: whoever wrote the epoch did
-- not look at the counter.
local function evicted_since_epoch(eviction)
  local record = redis.call('GET', '${evictions_key}')
  if not record then
    return eviction ~= '' or evicted_keys() ~= '0'
  end
  return evicted_keys() ~= string.match(record, '^%d+')
end

-- evicted_ever returns true if the server has an eviction policy and has used it. This is
-- the rule without the guard, which has no quarantine after which a node could vote again.
local function evicted_ever(eviction)
  if eviction == 'has' then
    return true
  elseif eviction == '' or evicted_keys() == '0' then
    return false
  end
  -- The client does not know the policy of each master in a Cluster.
  local memory = redis.call('INFO', 'memory')
  return not string.find(memory, '\nmaxmemory:0%s') and not string.find(memory, '\nmaxmemory_policy:noeviction')
end

