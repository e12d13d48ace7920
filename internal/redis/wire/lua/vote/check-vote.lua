-- This file alone decides whether the node votes (R9), beginning with find-doubt.lua. Scripts that grant a lock ask it
-- in the same step as the grant, because a client library may reconnect without telling anybody. Scripts that
-- report on the node ask it too, so that no report contradicts a grant.
--
-- What only unusual nodes need is behind vote_details; see lazyVoteLua in scripts.go.

-- check_vote returns nil if the node votes for a client with the layout n, and otherwise an abstention:
--   {'replica'}            the node is not a master
--   {'config', MaxTTL, N}  other clients list another number of nodes, or did before a restart
--   {'new'}                there is no epoch for this data, or the clock was set back: start a quarantine
--   {'evicted'}            keys were evicted since the epoch was written: start a quarantine
--   {'evicts'}             keys were evicted at some time, and the client uses a witness
--   {'quarantine', left}   the quarantine lasts for left ms more; 'evicted' follows if that was its cause
--   {'behind'}             the quarantine is over, but the node has not caught up
-- Behind Sentinel it may also be an abstention of check_replicas, which takes precedence over the last four.
--
-- Its second result is the stored epoch, valid or not, or nil. Grants read the count of evictions only
-- under an eviction policy, because that is slow. Other scripts set always_count_evictions, since a policy
-- may just have been switched off.
local function check_vote(epoch_key, n, eviction, always_count_evictions)
  local info = read_info('replication')
  local epoch = read_epoch(epoch_key)
  local fields = epoch or {}
  local doubt, may_need_replicas = find_doubt(info, n, behind_sentinel, fields.identity, fields.n, fields.floor ~= nil)
  if doubt == 'replica' or doubt == 'new' then
    return {doubt}, epoch
  elseif doubt == 'config' then
    return {'config', string.format('%.0f', epoch.max_ttl), epoch.n}, epoch
  elseif doubt == 'identity' and not vote_details().adopt_identity(epoch_key, epoch) then
    return {'new'}, epoch
  end
  -- A node has a floor only after its quarantine.
  local abstention = not epoch.floor and vote_details().check_quarantine(epoch) or nil
  if abstention and abstention[1] == 'new' then
    return abstention, epoch
  end
  local replica_abstention = may_need_replicas and not replicas_have_agreed and vote_details().check_replicas(epoch)
  if replica_abstention then
    return replica_abstention, epoch
  elseif eviction == 'has' then
    return {'evicts'}, epoch
  elseif (eviction ~= '' or always_count_evictions) and vote_details().evicted_since_epoch(eviction) then
    return {'evicted'}, epoch
  end
  return abstention, epoch
end
