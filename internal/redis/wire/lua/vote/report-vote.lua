-- This script tells an operator whether a node votes, and changes nothing.
--
-- KEYS[1]     the epoch
-- ARGV[1]     the number of nodes
-- ARGV[2]     the eviction state; see evictions.lua
-- Result      {the replicas that are expected, attached and online; the lag in the Sentinel record or 0}.
--               The abstention of check_vote follows, if there is one

-- A client would write, and then wait for the replicas to acknowledge that. This script cannot, so it takes the
-- acknowledgement as given. Otherwise an idle master would never show a current or pending quarantine.
-- check_replicas calls this replacement, which accepts any offset from 1. A replica at offset 0 is still loading.
local count_replicas_strictly = count_replicas
count_replicas = function(min_offset, is_new_master)
  return count_replicas_strictly(math.min(min_offset, 1), is_new_master)
end

-- The state 'attached' would hide the quarantine that has just begun.
-- exports is the table that vote_details returns; see defineAtOnce in fragment.go.
function exports.check_replicas(epoch)
  local abstention = check_replicas(epoch)
  local reason = abstention and abstention[1]
  if reason == 'attached' then
    return nil
  end
  return abstention
end

local abstention = check_vote(KEYS[1], ARGV[1], ARGV[2], true)
local identity = read_identity() or ''
local count = count_replicas_for_operator(identity)
local own_record = read_sentinel_record(identity)
-- The lag of the old master's clients also binds its successor.
local any_record = read_sentinel_record('%x+')
return {own_record and own_record.replicas or 0, count.attached, count.online, any_record and any_record.lag or 0, abstention}
