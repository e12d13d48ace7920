-- This file refuses an extension if a replaced master could still grant the key (R9).

-- check_old_master returns an abstention if another server may grant the key, and otherwise nil. A partitioned master
-- keeps accepting writes for the failover lag after its replica was promoted. A key that outlives that time is safe:
-- the old master has it too, and grants it to nobody else. This server may also be the old master itself; see
-- replicas.lua.
--
-- lag is in ms, or '' for a node without replicas. left is the remaining life of the key in ms. The
-- function vote returns what check_vote does for the eviction state.
local function check_old_master(vote, lag, left, eviction)
  if lag == '' then
    return nil
  end
  local abstention, epoch = vote()
  local reason = abstention and abstention[1]
  if reason == 'new' or reason == 'replica' or reason == 'config' then
    return abstention
  end
  -- The node may have evicted the record that would show a break, and kept the key. So it counts as new.
  if reason == 'evicted' and vote_details().evicts_records(eviction) then
    return abstention
  end
  -- Renewals need the replicas as grants do, except in the state 'attached'. A replica often needs a full copy
  -- after a failover, and held locks would end meanwhile. It has left the old master all the same.
  if abstention and reason ~= 'attached' and vote_details().is_about_replicas(abstention) then
    return abstention
  end
  -- A node that has caught up has outlasted its lag, even if its clock was set back since.
  if epoch.floor then
    return nil
  end
  local expiry_after_admission = read_clock_ms() + left - epoch.admitted
  local full_lag = vote_details().longest_lag(epoch, lag + 0)
  -- The first comparison saves reading the result of a roll call once the lag is over anyway.
  if expiry_after_admission < full_lag and expiry_after_admission < vote_details().proven_lag(epoch, full_lag) then
    return {'double'}
  end
  return nil
end
