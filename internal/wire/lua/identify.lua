-- Scripts that have just written or confirmed the epoch include this file.

-- identify records which process has the data, so that adopt_identity can tell a harmless change of
-- master_replid. Behind Sentinel another process may have had the data in between. There the record
-- holds the most replicas that the master has had, for check_replicas. lag is '' for a client that
-- knows of no Sentinel. Such a client, like redlock doctor, must keep the record of clients that do.
local function identify(key, identity, lag)
  local old_record, new_record = redis.call('GET', key), nil
  local most_replicas, recorded_lag = string.match(old_record or '', '^' .. identity .. '|(%d+)|(%d+)$')
  if not in_cluster and (most_replicas or lag ~= '') then
    local replica_count = count_replicas(read_info('replication'), '[%w_]+', math.huge)
    new_record = table.concat({identity, math.max(most_replicas or 0, replica_count), lag ~= '' and lag or recorded_lag}, '|')
  else
    local run_id = string.match(read_info('server'), 'run_id:(%x+)')
    new_record = run_id and run_id .. '|' .. identity
  end
  if not new_record then
    redis.call('DEL', key)
  elseif old_record ~= new_record then
    redis.call('SET', key, new_record)
  end
end
