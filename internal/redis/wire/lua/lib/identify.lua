-- Scripts that have just written or confirmed the epoch include this file.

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
