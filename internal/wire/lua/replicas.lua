-- Included in the scripts that grant or extend a lock. (R9)
-- replicas counts those that Sentinel may promote, by address: one that came back is listed
-- twice until its old connection times out. A backup (redis-cli --rdb) has no port.
local function replicas(info, state, lag)
  local seen, n = {}, 0
  for at, late in string.gmatch(info, 'ip=([^,]+,port=[1-9]%d*),state=' .. state .. ',offset=%d+,lag=(%d+)') do
    if not seen[at] and late * 1000 < lag then
      seen[at], n = true, n + 1
    end
  end
  return n
end

-- kept returns false if this master is behind Sentinel, and a replica that it had does not
-- keep up. Sentinel may have promoted that one, and another client may get the lock there.
-- Redis itself (min-replicas-to-write) stops too late for that: it counts the others, and
-- counts once a second.
-- redlock:identity has the replicas here: identity|replicas|lag, see identify. lag is how
-- long in ms one of them may have been promoted before its quarantine must cover it.
local function kept(info)
  if not string.find(info, 'min_slaves_good_slaves', 1, true) then -- usually: not set
    return true
  end
  local id, had, lag = string.match(redis.call('GET', '${identity_key}') or '', '^(%x+)|(%d+)|(%d+)$')
  if not id or not string.find(info, 'master_replid:' .. id, 1, true) then
    return true -- not behind Sentinel, or not admitted yet
  end
  local good = replicas(info, 'online', tonumber(lag))
  if good > tonumber(had) then
    redis.pcall('SET', '${identity_key}', table.concat({id, good, lag}, '|'))
  end
  return good >= tonumber(had)
end

