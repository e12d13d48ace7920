-- Included in the scripts that grant a lock: may this node vote? (R9)
-- A node that restarted, was flushed or failed over may have forgotten grants. It is
-- recognised by the identity of its data, master_replid. This is read here, in the same
-- step as the grant, since a client library reconnects without telling anybody.
--
-- epoch, a string key: identity|MaxTTL|N|admitted|quarantine|floor. Times are in ms, the
-- floor in µs. The floor is empty until the node has caught up (R10).
--
-- redlock:identity, a string key: run_id|master_replid, from when the epoch was last
-- valid. A master gets a new master_replid with its first replica, with a backup by
-- redis-cli --rdb, and some time after its last replica has gone. It has forgotten
-- nothing then, if it is still the same process and was never a replica. In this case
-- the epoch stays valid under the new identity. (CONFIG RESETSTAT can hide that a
-- replica has read from a master. Its master's identity, master_replid2, still shows it
-- for repl-backlog-ttl.)
--
-- guess is the MaxTTL of the fleet as the client has heard it, or else the client's own. It
-- is '' for a client without the guard. eviction is explained in evictions.lua.
--
-- Returns nil and the floor if the node may vote. Otherwise it returns the reply to give:
--   {'replica'}            the node is not a master
--   {'config', MaxTTL, N}  other clients list another number of nodes, or did before a restart
--   {'long', MaxTTL}       the TTL is above that
--   {'new'}                no epoch, or data of another identity, or a clock that was set
--                          back: start a quarantine
--   {'evicted'}            keys were evicted since the epoch was written: start a quarantine
--   {'evicts'}             without the guard: keys were evicted at any time
--   {'alone'}              see kept
--   {'quarantine', left}   ms until the quarantine is over; 'evicted' follows if that was
--                          its cause
--   {'behind'}             the quarantine is over, but the node has not asked the others
local function guard(key, guess, n, ttl, eviction)
  if guess == '' then
    return evicted_ever(eviction) and {'evicts'} or nil, 0
  end
  local info = redis.call('INFO', 'replication')
  local epoch = redis.call('GET', key) or ''
  local was, max_ttl, e_n, admitted, wait, floor = string.match(epoch, '^(%x+)|(%d+)|(%d+)|(%d+)|(%d+)|(%d*)$')
  local long = tonumber(ttl) > tonumber(max_ttl or guess) and {'long', max_ttl or guess}
  if not string.find(info, 'role:master', 1, true) then
    return {'replica'}
  elseif was and e_n ~= n then
    return {'config', max_ttl, e_n} -- before the identity: a restart is no reason to change N
  elseif not was then
    return long or {'new'}
  elseif not string.find(info, 'master_replid:' .. was, 1, true) then
    local id = string.match(info, 'master_replid:(%x+)')
    local run, known = string.match(redis.call('GET', '${identity_key}') or '', '^(%x+)|(%x+)$')
    if id and known == was and string.find(info, 'master_replid2:' .. string.rep('0', 40), 1, true)
      and string.find(redis.call('INFO', 'server'), 'run_id:' .. run, 1, true)
      and string.find(redis.call('INFO', 'stats'), 'total_net_repl_input_bytes:0%s') then
      redis.call('SET', key, id .. string.sub(epoch, #was + 1))
      redis.call('SET', '${identity_key}', run .. '|' .. id)
      return guard(key, guess, n, ttl, eviction)
    end
    return {'new'}
  end
  if eviction ~= '' and evicted_since_epoch(eviction) then
    return {'evicted'}
  end
  local good = kept(info)
  if good and floor ~= '' then -- the usual case: a floor is only there after the quarantine
    return long or nil, tonumber(floor)
  end
  local time = redis.call('TIME')
  local left = admitted + wait - (time[1] * 1000 + time[2] / 1000)
  if left > tonumber(wait) and floor == '' then
    return {'new'}
  elseif not good then
    return {'alone'}
  elseif left <= 0 then
    return {'behind'}
  elseif long and tonumber(ttl) > tonumber(guess) then -- Its MaxTTL may be old, so the client must have heard the same.
    return long
  end
  local cause = string.match(redis.call('GET', '${evictions_key}') or '', '|(evicted)$')
  return {'quarantine', string.format('%.0f', math.ceil(left)), cause}
end

-- cap is the highest proposal that the node accepts, a minute ahead of its clock. A higher
-- one is reduced to that, so that a client with a wrong clock cannot use up the numbers.
local function cap()
  local time = redis.call('TIME')
  return time[1] * 1000000 + time[2] + 60000000
end

-- raise sets a name's counter above everything that it ever was, and returns it. Redis
-- gets the number as digits, since Lua would write 1.8e+15. (R10)
local function raise(counters, member, proposal, floor, cap)
  local p = tonumber(proposal)
  if p > cap then
    p, proposal = cap, string.format('%.0f', cap)
  end
  if p > floor and redis.call('ZADD', counters, 'GT', 'CH', proposal, member) == 1 then
    return p
  end
  p = math.max(p, floor + 1, (redis.call('ZSCORE', counters, member) or 0) + 1)
  redis.call('ZADD', counters, 'GT', string.format('%.0f', p), member)
  return p
end

-- keep returns the counter unchanged, for a reader that joins others: the first reader has
-- raised it, and no writer has had the key since. (R15)
local function keep(counters, member, proposal, floor, cap)
  local p = tonumber(redis.call('ZSCORE', counters, member) or 0)
  return p > floor and p or raise(counters, member, proposal, floor, cap)
end
