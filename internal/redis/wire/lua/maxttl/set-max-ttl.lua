-- This script changes the MaxTTL of a node, at the request of an operator (R9).
--
-- KEYS[1]     the epoch
-- KEYS[2]     the counters
-- ARGV[1]     the new MaxTTL in ms
-- ARGV[2]     the number of nodes
-- ARGV[3]     the eviction state; see evictions.lua
-- Result      the old MaxTTL; 0 if the node has no epoch; or the abstention 'config' of check_vote

local epoch = read_epoch(KEYS[1])
if not epoch then
  -- A node without an epoch gets its MaxTTL from the other nodes.
  return 0
end
local old_max_ttl = string.format('%.0f', epoch.max_ttl)
if epoch.n ~= ARGV[2] then
  return {'config', old_max_ttl, epoch.n}
end
-- Deleting a key that never exists lets the next writes succeed on a node at its maxmemory; see
-- allow_writes_when_full in readers.lua.
redis.call('DEL', KEYS[2] .. ':')
if tonumber(old_max_ttl) > tonumber(ARGV[1]) then
  if not epoch.floor then
    -- A catch-up by a client of b57d51e3 may compute the quarantine anew from the TTL record.
    -- So the old MaxTTL must stay there until the quarantine ends.
    local quarantine_end = math.min(epoch.admitted, read_clock_ms()) + epoch.quarantine
    redis.call('ZADD', ttls_key, 'GT', string.format('%.0f', quarantine_end), old_max_ttl)
  end
  record_ttl_in_use(old_max_ttl, ARGV[3])
end
epoch.max_ttl = tonumber(ARGV[1])
redis.call('SET', KEYS[1], format_epoch(epoch))
return tonumber(old_max_ttl)
