-- Scripts that grant or extend a lock include this file (R9).

-- count_replicas counts the replicas that Sentinel may promote, are in this state, and lag by less
-- than lag ms. It counts addresses, because a replica that came back is listed twice until its old
-- connection times out. It skips backups by redis-cli --rdb, which have no port.
local function count_replicas(info, state, lag)
  local seen, n = {}, 0
  for address, lag_seconds in string.gmatch(info, 'ip=([^,]+,port=[1-9]%d*),state=' .. state .. ',offset=%d+,lag=(%d+)') do
    if not seen[address] and lag_seconds * 1000 < lag then
      seen[address], n = true, n + 1
    end
  end
  return n
end

-- is_about_replicas returns true for an abstention of check_replicas.
local function is_about_replicas(abstention)
  return abstention[1] == 'alone'
end

-- check_replicas returns an abstention if this master is behind Sentinel, and one of the replicas that it
-- has had is missing or lags. Sentinel may have promoted that replica.
--
-- Behind Sentinel the identity record is identity|replicas|lag; see identify.lua. lag is the time in
-- ms for which the quarantine of a promoted replica covers the grants of this master.
local function check_replicas()
  local info = read_info('replication')
  local identity, most_replicas, lag = string.match(redis.call('GET', identity_key) or '', '^(%x+)|(%d+)|(%d+)$')
  if not identity or not string.find(info, 'master_replid:' .. identity, 1, true) then
    -- The server is not behind Sentinel, or has not been admitted yet.
    return nil
  end
  local timely_replicas = count_replicas(info, 'online', tonumber(lag))
  if timely_replicas > tonumber(most_replicas) then
    redis.pcall('SET', identity_key, table.concat({identity, timely_replicas, lag}, '|'))
  end
  return timely_replicas < tonumber(most_replicas) and {'alone'} or nil
end
