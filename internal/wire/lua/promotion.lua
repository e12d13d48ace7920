-- Included in the scripts that extend what a key already holds. (R9)
-- doubled returns the reply to give if another server may grant the key. That can be the
-- old master: when it is cut off and a replica is promoted, it goes on taking writes for a
-- while. If the key lives longer than this while, the old master has it too, and grants
-- it to nobody else. lag is the length of the while in ms, or '' for a node without
-- replicas. Or this is the old master itself, see kept.
local function doubled(epoch, lag, left)
  if lag == '' then
    return nil
  end
  local info = redis.call('INFO', 'replication')
  local was, admitted = string.match(redis.call('GET', epoch) or '', '^(%x+)|%d+|%d+|(%d+)|')
  if not was or not string.find(info, 'master_replid:' .. was, 1, true) then
    return {'double'} -- promoted, and its quarantine has not started yet
  end
  local time = redis.call('TIME')
  if time[1] * 1000 + time[2] / 1000 + left < admitted + lag then
    return {'double'}
  end
  return not kept(info) and {'alone'} or nil
end
