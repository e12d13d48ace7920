-- Start a node's quarantine if its data is not the data that the epoch was made for, or
-- if it has evicted keys. (R9)
-- KEYS[1]  epoch   KEYS[2]  redlock:identity, see identify   KEYS[3]  counters
-- ARGV[1]  MaxTTL in ms, for a node without an epoch   ARGV[2]  N
-- ARGV[3]  the shortest quarantine in ms
-- ARGV[4]  '1' to start the quarantine of a node without an epoch too. Clients do so
--          only when they want a lock; otherwise no fleet would be new enough for Bootstrap
-- ARGV[5]  the lag, see kept; '' for a node without replicas. Only there may the epoch stay
--          valid when master_replid changes
-- ARGV[6]  the client's time in ms, see settle   ARGV[7]  eviction, see evictions.lua
-- ARGV[8]  the longest TTL in ms that a lock may have, as the client has heard it, or 0
-- Reply    {its MaxTTL, 1 if it votes, the longest TTL of a lock here}; {0, 0, 0} if it has no
--          epoch; or the reply of guard for a replica and for an N that other clients do not use
local no = guard(KEYS[1], ARGV[1], ARGV[2], 0, ARGV[7])
local why = no and no[1]
if why == 'config' or why == 'replica' then
  return no
end
redis.call('DEL', KEYS[3] .. ':') -- so that a full node goes on with the locks that it has: see though_full in readers.lua
local id = string.match(redis.call('INFO', 'replication'), 'master_replid:(%x+)')
local max_ttl = string.match(redis.call('GET', KEYS[1]) or '', '^%x+|(%d+)|') or ARGV[1]
-- guard does not look at a server without an eviction policy, but it may have had one until now.
local evicted = why ~= 'new' and evicted_since_epoch(ARGV[7])
if why == 'new' or evicted then
  if ARGV[4] ~= '1' and redis.call('EXISTS', KEYS[1]) == 0 then
    return {0, 0, 0}
  end
  -- If MaxTTL was lowered and all nodes have lost their data, only the client remembers the longer
  -- locks. A node that has evicted keys still has its own record, and must not renew it from
  -- what it has told the client: while it goes on evicting, the record would never end.
  if why == 'new' and tonumber(ARGV[8]) > longest(max_ttl) then
    in_use(ARGV[8], ARGV[7])
  end
  local wait = math.max(longest(max_ttl), ARGV[3] + 0) + (tonumber(ARGV[5]) or 0)
  redis.call('SET', KEYS[1], string.format('%s|%s|%s|%.0f|%.0f|', id, max_ttl, ARGV[2], now_ms(), wait))
  redis.call('ZADD', KEYS[3], '-' .. ARGV[6], '${quarantine_start}') -- below all counters
  record_evictions(ARGV[7], evicted)
end
set_ttls_expiry(ARGV[7]) -- Clients connect anew when the eviction policy changes.
identify(KEYS[2], id, ARGV[5])
return {tonumber(max_ttl), (no or evicted) and 0 or 1, longest(max_ttl)}
