-- Scripts that grant a lock include this file, which decides whether the node may vote (R9). A node
-- that restarted, was flushed or failed over may have forgotten grants. Such a node is recognised by
-- the identity of its data, master_replid. The identity is read in the same step as each grant,
-- because a client library may reconnect without telling anybody.
--
-- The epoch is a string key: identity|MaxTTL|N|admitted|quarantine|floor. Times are in ms, and the
-- floor is in µs. The floor is empty until the node has caught up (R10).
--
-- The identity record is a string key: run_id|master_replid, from when the epoch was last valid. A
-- master gets a new master_replid with its first replica, with a backup by redis-cli --rdb, and some
-- time after its last replica has gone. It has forgotten nothing then, if it is still the same process
-- and was never a replica. In that case the epoch stays valid under the new identity. CONFIG RESETSTAT
-- can hide that a server was a replica, but master_replid2 still shows it for repl-backlog-ttl.

-- acquirefast.lua repeats the usual case of guard and of raise_counter. A new condition belongs there too.

-- guard returns nil, the token floor and the node's MaxTTL if the node may vote. client_max_ttl is ''
-- for a client without the guard, for which the MaxTTL is infinite. If the node may not vote, guard
-- returns one of these abstentions:
--   {'replica'}            the node is not a master
--   {'config', MaxTTL, N}  other clients list another number of nodes, or did before a restart
--   {'new'}                there is no epoch for this data, or the clock was set back: start a quarantine
--   {'evicted'}            keys were evicted since the epoch was written: start a quarantine
--   {'evicts'}             keys were evicted at some time, and the client has no guard or uses a witness
--   {'alone'}              a replica is missing; see replicas_keep_up
--   {'quarantine', left}   the quarantine lasts for left ms more; 'evicted' follows if that was its cause
--   {'behind'}             the quarantine is over, but the node has not caught up
local function guard(key, client_max_ttl, n, eviction)
  if client_max_ttl == '' then
    return evicted_ever(eviction) and {'evicts'} or nil, 0, math.huge
  end
  local info = read_info('replication')
  local epoch = redis.call('GET', key) or ''
  local epoch_identity, max_ttl, epoch_n, admitted, quarantine, floor = string.match(epoch, '^(%x+)|(%d+)|(%d+)|(%d+)|(%d+)|(%d*)$')
  if not string.find(info, 'role:master', 1, true) then
    return {'replica'}
  elseif epoch_identity and epoch_n ~= n then
    -- N is compared before the identity, because a restart is no reason to change N.
    return {'config', max_ttl, epoch_n}
  elseif not epoch_identity then
    return {'new'}
  elseif not string.find(info, 'master_replid:' .. epoch_identity, 1, true) then
    local identity = string.match(info, 'master_replid:(%x+)')
    local identity_key = namespace .. '${identity_key}'
    local run_id, known_identity = string.match(redis.call('GET', identity_key) or '', '^(%x+)|(%x+)$')
    if identity and known_identity == epoch_identity and string.find(info, 'master_replid2:' .. string.rep('0', 40), 1, true)
      and string.find(read_info('server'), 'run_id:' .. run_id, 1, true)
      and string.find(read_info('stats'), 'total_net_repl_input_bytes:0%s') then
      -- A node at its maxmemory refuses SET as the first write of a script, but allows it after a DEL.
      redis.call('DEL', identity_key)
      redis.call('SET', key, identity .. string.sub(epoch, #epoch_identity + 1))
      redis.call('SET', identity_key, run_id .. '|' .. identity)
      return guard(key, client_max_ttl, n, eviction)
    end
    return {'new'}
  end
  if eviction == 'has' then
    return {'evicts'}
  elseif eviction ~= '' and evicted_since_epoch(eviction) then
    return {'evicted'}
  end
  local replicas_ok = replicas_keep_up(info)
  if replicas_ok and floor ~= '' then
    -- This is the usual case. A node has a floor only after its quarantine.
    return nil, floor + 0, max_ttl + 0
  end
  local time = redis.call('TIME')
  local left = admitted + quarantine - (time[1] * 1000 + time[2] / 1000)
  if left > tonumber(quarantine) and floor == '' then
    return {'new'}
  elseif not replicas_ok then
    return {'alone'}
  elseif left <= 0 then
    return {'behind'}
  end
  local cause = string.match(redis.call('GET', namespace .. '${evictions_key}') or '', '|(evicted)$')
  return {'quarantine', string.format('%.0f', math.ceil(left)), cause}
end

-- token_cap returns the highest proposed token that the node accepts, which is a minute ahead of its
-- clock. Higher proposals are reduced to it, so that a client with a wrong clock cannot use up the
-- numbers.
local function token_cap()
  local time = redis.call('TIME')
  return time[1] * 1000000 + time[2] + 60000000
end

-- raise_counter sets a counter above every value that it ever had, and returns the new value (R10).
-- Redis gets the number as digits, because Lua would write it as 1.8e+15.
local function raise_counter(counters, member, proposal, floor, max_token)
  local token = tonumber(proposal)
  if token > max_token then
    token, proposal = max_token, string.format('%.0f', max_token)
  end
  if token > floor and redis.call('ZADD', counters, 'GT', 'CH', proposal, member) == 1 then
    return token
  end
  token = math.max(token, floor + 1, (redis.call('ZSCORE', counters, member) or 0) + 1)
  redis.call('ZADD', counters, 'GT', string.format('%.0f', token), member)
  return token
end

-- share_counter returns a counter unchanged, as the token of a reader that joins others. The first
-- reader has raised the counter, and no writer has had the key since (R15).
local function share_counter(counters, member, proposal, floor, max_token)
  local token = tonumber(redis.call('ZSCORE', counters, member) or 0)
  return token > floor and token or raise_counter(counters, member, proposal, floor, max_token)
end
