-- This file is the first step of check_vote (R9). The fast path of an acquire takes this step too. Behind Sentinel
-- it resolves the doubt 'replicas' with check_replicas, and it leaves every other doubt to the general path.

-- replicas_have_agreed is true if check_replicas has let the fast path vote. If the fast path gives up later, it may
-- have set keys already, so check_vote must not ask again. A second check could refuse, because the first may have
-- raised the number of expected replicas.
local replicas_have_agreed = false

-- find_doubt returns nil if a node votes unless it has evicted keys. Otherwise it returns the first doubt:
--   'replica', 'new', 'config'  the abstention of check_vote
--   'identity'                  the epoch was written for another identity of the data
--   'quarantine'                the node has not caught up
--   'replicas'                  the node may need its replicas to vote
-- With the last three doubts, its second result says whether the node may need its replicas.
--
-- info is the section of INFO on replication, and n is the client's layout. identity and epoch_n are fields of the
-- epoch, or nil without one.
local function find_doubt(info, n, behind_sentinel, identity, epoch_n, has_floor)
  local find = string.find
  if not find(info, 'role:master', 1, true) then
    return 'replica'
  elseif not identity then
    return 'new'
  elseif epoch_n ~= n then
    -- N is compared before the identity, because a restart is no reason to change N.
    return 'config'
  end
  -- A client that knows of no Sentinel looks for the records of those that do only under min-replicas-to-write,
  -- which adds the field min_slaves_good_slaves. On other servers that would cost each lock a command.
  local may_need_replicas = behind_sentinel or find(info, 'good_slaves:', 1, true)
  if not find(info, 'master_replid:' .. identity, 1, true) then
    return 'identity', may_need_replicas
  elseif not has_floor then
    return 'quarantine', may_need_replicas
  elseif may_need_replicas then
    return 'replicas', true
  end
  return nil
end
