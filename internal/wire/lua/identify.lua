-- Included in the scripts that know that the epoch is valid.
-- identify records which process has the data, for guard. Behind Sentinel another process
-- may have had the data in between. There it records how many replicas the master has had,
-- for kept. lag is '' for a client that knows of no Sentinel: others may, as when redlock
-- doctor looks at their nodes.
local function identify(key, id, lag)
  local known, now = redis.call('GET', key), nil
  local had, known_lag = string.match(known or '', '^' .. id .. '|(%d+)|(%d+)$')
  if had or lag ~= '' then
    local has = replicas(redis.call('INFO', 'replication'), '[%w_]+', math.huge)
    now = table.concat({id, math.max(had or 0, has), lag ~= '' and lag or known_lag}, '|')
  else
    local run = string.match(redis.call('INFO', 'server'), 'run_id:(%x+)')
    now = run and run .. '|' .. id
  end
  if not now then
    redis.call('DEL', key)
  elseif known ~= now then
    redis.call('SET', key, now)
  end
end
