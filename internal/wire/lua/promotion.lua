-- Scripts that extend what a key already holds include this file (R9).

-- check_old_master returns an abstention if another server may grant the key, and otherwise nil. A
-- master that is cut off goes on taking writes for the failover lag after its replica was promoted. A
-- key that outlives that time is safe: the old master has it too, and grants it to nobody else. This
-- server may also be the old master itself; see replicas.lua.
--
-- lag is in ms, or '' for a node without replicas. left is the remaining life of the key in ms. The
-- function vote returns what check_vote does.
local function check_old_master(vote, lag, left)
  if lag == '' then
    return nil
  end
  local abstention, epoch = vote()
  local reason = abstention and abstention[1]
  if reason == 'new' then
    -- The server was promoted, and its quarantine has not started yet.
    return {'double'}
  elseif reason == 'replica' or reason == 'config' then
    return abstention
  elseif read_clock_ms() + left < epoch.admitted + lag then
    return {'double'}
  end
  return reason == 'alone' and abstention or nil
end
