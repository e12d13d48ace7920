-- Scripts whose results let another node catch up include this file (R9, R10, R19).

-- check_voter returns true if this node votes, so that its data can be relied on. Its second result is the
-- epoch or nil. Its third is an abstention if the node must not even count as having answered: the replicas
-- of such a master may follow another, which has newer data.
local function check_voter(epoch_key, counters_key, n, eviction)
  local abstention, epoch = check_vote(epoch_key, n, eviction, true)
  if abstention then
    return false, epoch, epoch and epoch.floor and is_about_replicas(abstention) and abstention
  end
  -- No such member exists. The command only serves to fail if the node takes no writes.
  redis.call('ZREM', counters_key, '')
  return true, epoch, nil
end
