-- Let a node vote without quarantine, because an operator says so. (R9, Bootstrap)
-- KEYS[1]  epoch   KEYS[2]  redlock:identity, see identify
-- ARGV[1]  MaxTTL in ms   ARGV[2]  N   ARGV[3]  the identity that the survey found
-- ARGV[4]  floor in µs
-- ARGV[5]  the latest time for it, in µs on the node's clock, or ''. A request that
--          arrives after its sender has given up may not match the state of the node
-- ARGV[6]  the lag, see kept; '' for a node without replicas
-- ARGV[7]  eviction, see evictions.lua
-- Reply    1 if the node may vote now, 0 if it has changed since the survey, or if the
--          request came too late
local id = string.match(redis.call('INFO', 'replication'), 'master_replid:(%x+)')
if id ~= ARGV[3] or redis.call('EXISTS', KEYS[1]) == 1 then
  return 0
end
local time = redis.call('TIME')
if ARGV[5] ~= '' and time[1] * 1000000 + time[2] > tonumber(ARGV[5]) then
  return 0
end
redis.call('SET', KEYS[1], table.concat({id, ARGV[1], ARGV[2], '0', '0', ARGV[4]}, '|'))
record_evictions(ARGV[7], false)
identify(KEYS[2], id, ARGV[6])
return 1
