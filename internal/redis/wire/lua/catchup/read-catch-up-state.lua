-- This script returns what another node needs from this one to catch up (R9, R10, R19).
--
-- KEYS[1]     the epoch
-- KEYS[2]     the counters
-- ARGV[1]     the number of nodes
-- ARGV[2]     the eviction state; see evictions.lua
-- Result      {1 if this node votes, its highest counter, the time in µs, MaxTTL, the longest
--               TTL of an unlisted lock here, that of a long lock or 0}, and a final 1 if the node
--               lists placeholders; or the abstention that check_voter returns

local votes, epoch, abstention = check_voter(KEYS[1], KEYS[2], ARGV[1], ARGV[2])
if abstention then
  return abstention
end
local top_counter = redis.call('ZREVRANGE', KEYS[2], 0, 0, 'WITHSCORES')
local highest = math.max(tonumber(top_counter[2] or 0), epoch and epoch.floor or 0)
local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]
local max_ttl = epoch and epoch.max_ttl or 0
local longest_unlisted, longest_long = report_ttls(max_ttl)
return {
  votes and 1 or 0, string.format('%.0f', highest), string.format('%.0f', now),
  max_ttl, longest_unlisted, longest_long, has_placeholders() and 1 or nil,
}
