-- This file is a part of check_vote (R9). A node that restarted, was flushed or failed over may have forgotten
-- grants. Such a node is recognised by the identity of its data, master_replid.
--
-- The identity record is a string key: run_id|master_replid, from when the epoch was last valid. Behind Sentinel
-- the key holds the Sentinel record instead; see replicarecords.lua.

local identity_key = namespace .. '${identity_key}'

-- read_identity returns the identity of the node's data.
local function read_identity()
  return string.match(read_info('replication'), 'master_replid:(%x+)')
end

-- adopt_identity gives an epoch the node's new identity if the node has forgotten nothing, and then returns true.
--
-- A master gets a new master_replid with its first replica, with a backup by redis-cli --rdb, and some time
-- after its last replica has gone. It has forgotten nothing then, if it is still the same process and was never
-- a replica. CONFIG RESETSTAT can hide that a server was a replica, but master_replid2 still shows it for
-- repl-backlog-ttl.
local function adopt_identity(epoch_key, epoch)
  local identity = read_identity()
  local run_id, known_identity = string.match(redis.call('GET', identity_key) or '', '^(%x+)|(%x+)$')
  local has_kept_data = identity and known_identity == epoch.identity
    and string.find(read_info('replication'), 'master_replid2:' .. string.rep('0', 40), 1, true)
    and string.find(read_info('server'), 'run_id:' .. run_id, 1, true)
    and string.find(read_info('stats'), 'total_net_repl_input_bytes:0%s')
  if not has_kept_data then
    return false
  end
  epoch.identity = identity
  -- A node at its maxmemory refuses SET as the first write of a script, but allows it after a DEL.
  redis.call('DEL', identity_key)
  redis.call('SET', epoch_key, format_epoch(epoch))
  redis.call('SET', identity_key, run_id .. '|' .. identity)
  return true
end
