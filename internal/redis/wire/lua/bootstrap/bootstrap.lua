-- This script lets a new node vote without a quarantine, because an operator has asked for Bootstrap
-- or ForceBootstrap (R9).
--
-- KEYS[1]     the epoch
-- KEYS[2]     the identity record; see epoch-records.lua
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

local identity = read_identity()
local is_forced = ARGV[8] ~= ''
if identity ~= ARGV[3] or (not is_forced and redis.call('EXISTS', KEYS[1]) == 1) then
  return 0
end
if not is_forced and may_have_evicted_epoch(ARGV[7]) then
  return 0
end
local time = redis.call('TIME')
if ARGV[5] ~= '' and time[1] * 1000000 + time[2] > tonumber(ARGV[5]) then
  return 0
end
local max_ttl = tonumber(ARGV[1])
local abstention, old_epoch = check_vote(KEYS[1], ARGV[2], ARGV[7], true)
if not abstention or is_about_replicas(abstention) and old_epoch.floor then
  -- The node has caught up since the survey, and lacks at most its replicas. Its floor may be above the
  -- new one, and must stay.
  return 1
elseif abstention[1] == 'config' then
  return 0
elseif old_epoch then
  max_ttl = math.max(max_ttl, old_epoch.max_ttl)
end
if is_forced then
  -- A second run refuses once some nodes vote, so a node at its maxmemory must not fail the first. Deleting
  -- a key that never exists lets the next writes succeed; see allow_writes_when_full in readers.lua.
  redis.call('DEL', KEYS[2] .. ':')
end
local floor = math.max(tonumber(ARGV[4]), old_epoch and old_epoch.floor or 0)
local epoch = {identity = identity, max_ttl = max_ttl, n = ARGV[2], admitted = 0, quarantine = 0, floor = floor}
keep_floor(epoch, redis.call)
redis.call('SET', KEYS[1], format_epoch(epoch))
record_evictions(ARGV[7], false)
identify(KEYS[2], identity, ARGV[6])
vouch_for_replicas(identity, read_clock_ms())
return 1
