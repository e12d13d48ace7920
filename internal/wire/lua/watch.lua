-- This script checks that a node still has the data for which its epoch was written (R9).
-- Clients run it once a second, so it also clears the list of long locks of those that have expired.
--
-- KEYS[1]     the epoch
-- ARGV[1]     '1' if a missing epoch means that the node has lost its data
-- ARGV[2]     the eviction state; see evictions.lua
-- Result      what admit.lua returns, or the abstention 'new', 'evicted' or 'behind' as guard returns
--               it

local identity = string.match(read_info('replication'), 'master_replid:(%x+)')
local epoch_identity, max_ttl, admitted, quarantine, floor = string.match(redis.call('GET', KEYS[1]) or '', '^(%x+)|(%d+)|%d+|(%d+)|(%d+)|(%d*)$')
if epoch_identity == identity then
  local time = redis.call('TIME')
  local now = time[1] * 1000 + time[2] / 1000
  if floor == '' and now < tonumber(admitted) then
    return {'new'}
  elseif evicted_since_epoch(ARGV[2]) then
    return {'evicted'}
  end
  if floor == '' and now >= admitted + quarantine then
    return {'behind'}
  end
  purge_expired_entries(1000)
  return {tonumber(max_ttl), floor == '' and 0 or 1, report_ttls(max_ttl)}
end
if epoch_identity or ARGV[1] == '1' then
  return {'new'}
end
return {0, 0, 0, 0}
