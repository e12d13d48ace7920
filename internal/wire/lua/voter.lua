-- Scripts whose results let another node catch up include this file (R9, R10, R19).

-- check_voter returns true if this node has caught up, so that its data can be relied on. Its second
-- result is nil, or an abstention.
--
-- A replica counts as not caught up, although it has the epoch and the counters of its master. So does
-- a node that has evicted keys, because it may have had a policy that evicts counters too. A master
-- whose replicas may follow another master abstains, because its data may be outdated.
local function check_voter(info, epoch, counters_key)
  local identity = string.match(info, 'master_replid:(%x+)')
  local epoch_identity, floor = string.match(epoch, '^(%x+)|%d+|.*|(%d*)$')
  local is_master = string.find(info, 'role:master', 1, true)
  if not is_master or epoch_identity ~= identity or floor == '' or evicted_since_epoch('') then
    return false
  end
  if not replicas_keep_up(info) then
    return false, {'alone'}
  end
  -- No such member exists. The command only serves to fail if the node takes no writes.
  redis.call('ZREM', counters_key, '')
  return true
end
