-- This script makes a master behind Sentinel expect only the replicas that it has now, because an operator says that
-- the others have been removed permanently (R9).
--
-- KEYS[1]     the epoch, which only tells a cluster or a proxy where the script belongs
-- Result      {the number of replicas that the master has expected, the number that it expects now}

local identity = read_identity()
local sentinel = read_sentinel_record(identity)
local online = count_replicas_for_operator(identity).online
if not sentinel then
  return {online, online}
end
local expected = sentinel.replicas
sentinel.replicas = online
-- A node at its maxmemory refuses SET as the first write of a script, but allows it after a DEL.
redis.call('DEL', identity_key)
write_sentinel_record(identity, sentinel)
return {expected, online}
