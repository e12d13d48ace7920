-- This file is the part of check_vote that decides whether a node needs a quarantine, and whether it is over (R9).
-- A node that restarted, was flushed or failed over may have forgotten grants. Such a node is recognised by the
-- identity of its data, master_replid. start-quarantine.lua then starts the quarantine.

-- The record of received bytes is a string key: master_replid|total_net_repl_input_bytes, from when the epoch
-- was last valid. A master that has received nothing needs none.
local received_key = namespace .. '${received_key}'

-- read_identity returns the identity of the node's data.
local function read_identity()
  return string.match(read_info('replication'), 'master_replid:(%x+)')
end

-- read_received_bytes returns as text how much the server has received by replication, or nil if it does not tell.
local function read_received_bytes()
  local allowed, stats = pcall(read_info, 'stats')
  return string.match(allowed and stats or '', 'total_net_repl_input_bytes:(%d+)')
end

-- record_received_bytes runs on a node whose epoch is valid. A promoted replica keeps its count, and since
-- Redis 8.4 a master also counts the hash slots that it imports. Neither has replaced the data of this epoch.
local function record_received_bytes(identity)
  local bytes = read_received_bytes()
  if bytes and bytes ~= '0' and redis.pcall('GET', received_key) ~= identity .. '|' .. bytes then
    -- A refusal costs at most a quarantine.
    redis.pcall('SET', received_key, identity .. '|' .. bytes)
  end
end

-- has_received_nothing returns true if no other server can have replaced the data since the epoch was valid.
local function has_received_nothing(epoch)
  local bytes = read_received_bytes()
  return bytes == '0' or bytes and redis.pcall('GET', received_key) == epoch.identity .. '|' .. bytes
end

-- adopt_identity gives an epoch the node's new identity if the node has forgotten nothing, and then returns true.
--
-- A master gets a new master_replid with its first replica, with a backup by redis-cli --rdb, and some time
-- after its last replica has gone. Since Redis 8.4 a move of any hash slot counts as a replica. The master has
-- forgotten nothing then, if it is still the same process and has not been a replica since. CONFIG RESETSTAT can
-- hide that a server was a replica, but master_replid2 still shows it for repl-backlog-ttl.
local function adopt_identity(epoch_key, epoch)
  local identity = read_identity()
  local run_id, known_identity = string.match(redis.call('GET', identity_key) or '', '^(%x+)|(%x+)$')
  local has_kept_data = identity and known_identity == epoch.identity
    and string.find(read_info('replication'), 'master_replid2:' .. string.rep('0', 40), 1, true)
    and string.find(read_info('server'), 'run_id:' .. run_id, 1, true)
    and has_received_nothing(epoch)
  if not has_kept_data then
    return false
  end
  epoch.identity = identity
  -- A node at its maxmemory refuses SET as the first write of a script, but allows it after a DEL.
  redis.call('DEL', identity_key)
  redis.call('SET', epoch_key, format_epoch(epoch))
  redis.call('SET', identity_key, run_id .. '|' .. identity)
  record_received_bytes(identity)
  return true
end

-- check_quarantine returns the abstention of a node that has a valid epoch, but has not caught up.
local function check_quarantine(epoch)
  local now = read_clock_ms()
  local left = epoch.admitted + epoch.quarantine - now
  if now < epoch.admitted then
    -- The clock was set back, perhaps by years, so the quarantine must begin again.
    return {'new'}
  elseif left <= 0 then
    return {'behind'}
  end
  local cause = string.match(redis.call('GET', namespace .. '${evictions_key}') or '', '|(evicted)$')
  return {'quarantine', string.format('%.0f', left), cause}
end

-- is_waiting takes a result of check_vote. It returns true if only the quarantine or the catch-up keeps the
-- node from voting.
local function is_waiting(abstention)
  return abstention ~= nil and (abstention[1] == 'quarantine' or abstention[1] == 'behind')
end
