-- This file writes the records of evictions and of the identity, which accompany the epoch (R9). Scripts that write or
-- confirm the epoch include it, after evictions.lua.

-- record_evictions stores the count of evictions against which later ones are detected. is_reason says
-- that an eviction is why the epoch is written, so that errors can name that cause.
local function record_evictions(eviction, is_reason)
  local count = evicted_keys()
  -- After a restart without the policy, only the record shows that listed locks may have been evicted (R19).
  local has_lists = redis.pcall('EXISTS', namespace .. '${long_locks_key}') == 1
    or redis.pcall('EXISTS', namespace .. '${placeholders_key}') == 1
  local needs_record = is_reason or eviction ~= '' or count ~= '0' or has_lists and may_have_evicted(eviction)
  if not needs_record then
    redis.call('DEL', namespace .. '${evictions_key}')
    return
  end
  -- A node that was admitted by a Vouch request has had no quarantine. It gets the member too, since
  -- evicted_since_epoch looks for it.
  redis.call('ZADD', namespace .. '${counters_key}', 'NX', '-1', '${quarantine_start}')
  redis.call('SET', namespace .. '${evictions_key}', count .. '|counters' .. (is_reason and '|evicted' or ''))
end

-- identify records which process has the data, so that adopt_identity can tell a harmless change of
-- master_replid. Behind Sentinel another process may have had the data in between, so the key holds the
-- Sentinel record there. lag is '' for a client that knows of no Sentinel. Such a client must keep the
-- record of clients that do.
local function identify(key, identity, lag)
  local sentinel = read_sentinel_record(identity)
  if not in_cluster and (sentinel or lag ~= '') then
    sentinel = sentinel or {replicas = 0, lag = 0}
    sentinel.lag = math.max(sentinel.lag, tonumber(lag) or 0)
    write_sentinel_record(identity, sentinel)
    return
  end
  local old_record = redis.call('GET', key)
  local run_id = string.match(read_info('server'), 'run_id:(%x+)')
  local new_record = run_id and run_id .. '|' .. identity
  if not new_record then
    redis.call('DEL', key)
  elseif old_record ~= new_record then
    redis.call('SET', key, new_record)
  end
  record_received_bytes(identity)
end
