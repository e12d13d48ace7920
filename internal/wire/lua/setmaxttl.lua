-- This script changes the MaxTTL of a node, at the request of an operator (R9).
--
-- KEYS[1]     the epoch
-- KEYS[2]     the counters
-- ARGV[1]     the new MaxTTL in ms
-- ARGV[2]     the number of nodes
-- ARGV[3]     the eviction state; see evictions.lua
-- Result      the old MaxTTL; 0 if the node has no epoch; or the abstention 'config' as guard returns
--               it

local identity, old_max_ttl, n, rest = string.match(redis.call('GET', KEYS[1]) or '', '^(%x+)|(%d+)|(%d+)|(.*)$')
if not identity then
  -- A node without an epoch gets its MaxTTL from the other nodes.
  return 0
elseif n ~= ARGV[2] then
  return {'config', old_max_ttl, n}
end
-- Deleting a key that never exists lets the next writes succeed on a node at its maxmemory; see
-- allow_writes_when_full in readers.lua.
redis.call('DEL', KEYS[2] .. ':')
if tonumber(old_max_ttl) > tonumber(ARGV[1]) then
  record_ttl_in_use(old_max_ttl, ARGV[3])
end
redis.call('SET', KEYS[1], table.concat({identity, ARGV[1], n, rest}, '|'))
return tonumber(old_max_ttl)
