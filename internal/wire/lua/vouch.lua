-- This script lets a new node vote without a quarantine, because an operator has asked for Bootstrap
-- or ForceBootstrap (R9).
--
-- KEYS[1]     the epoch
-- KEYS[2]     the identity record; see identify.lua
-- ARGV[1]     the MaxTTL in ms
-- ARGV[2]     the number of nodes
-- ARGV[3]     the identity that the survey has found
-- ARGV[4]     the token floor
-- ARGV[5]     the deadline in µs on the node's clock, or ''. A request that arrives after its sender
--               has given up may no longer match the state of the node
-- ARGV[6]     the failover lag in ms, or '' for a node without replicas
-- ARGV[7]     the eviction state; see evictions.lua
-- ARGV[8]     '1' to replace an epoch under which the node does not vote, or ''
-- Result      1 if the node may vote now; 0 if it has changed since the survey, or if the deadline has
--               passed

local identity = string.match(read_info('replication'), 'master_replid:(%x+)')
local is_forced = ARGV[8] ~= ''
if identity ~= ARGV[3] or (not is_forced and redis.call('EXISTS', KEYS[1]) == 1) then
  return 0
end
local time = redis.call('TIME')
if ARGV[5] ~= '' and time[1] * 1000000 + time[2] > tonumber(ARGV[5]) then
  return 0
end
local max_ttl = ARGV[1]
local epoch = redis.call('GET', KEYS[1]) or ''
local old_identity, old_max_ttl, n, floor = string.match(epoch, '^(%x+)|(%d+)|(%d+)|%d+|%d+|(%d*)$')
if old_identity then
  if n ~= ARGV[2] then
    return 0
  elseif old_identity == identity and floor ~= '' and not evicted_since_epoch(ARGV[7]) then
    -- The node has caught up since the survey. Its floor may be above the new one, and must stay.
    return 1
  elseif tonumber(old_max_ttl) > tonumber(max_ttl) then
    max_ttl = old_max_ttl
  end
end
if is_forced then
  -- A second run refuses once some nodes vote, so a node at its maxmemory must not fail the first. Deleting
  -- a key that never exists lets the next writes succeed; see allow_writes_when_full in readers.lua.
  redis.call('DEL', KEYS[2] .. ':')
end
redis.call('SET', KEYS[1], table.concat({identity, max_ttl, ARGV[2], '0', '0', ARGV[4]}, '|'))
record_evictions(ARGV[7], false)
identify(KEYS[2], identity, ARGV[6])
return 1
