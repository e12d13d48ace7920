-- This script returns what another node needs from this one to catch up (R9, R10, R19).
--
-- KEYS[1]     the epoch
-- KEYS[2]     the counters
-- Result      {1 if this node has caught up, its highest counter, the time in µs, MaxTTL, the longest
--               TTL of an unlisted lock here, that of a long lock or 0}, or the abstention that
--               check_voter returns

local epoch = redis.call('GET', KEYS[1]) or ''
local max_ttl, floor = string.match(epoch, '^%x+|(%d+)|.*|(%d*)$')
local top_counter = redis.call('ZREVRANGE', KEYS[2], 0, 0, 'WITHSCORES')
local time = redis.call('TIME')
local caught_up, abstention = check_voter(read_info('replication'), epoch, KEYS[2])
if abstention then
  return abstention
end
local highest = math.max(tonumber(top_counter[2] or 0), caught_up and tonumber(floor) or 0)
return {caught_up and 1 or 0, string.format('%.0f', highest), string.format('%.0f', time[1] * 1000000 + time[2]),
  tonumber(max_ttl or 0), report_ttls(max_ttl or 0)}
