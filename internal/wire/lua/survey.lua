-- This script finds out whether a node is new and empty, before Bootstrap (R9). It reads a large
-- database in steps, so that the server serves other clients in between.
--
-- KEYS[1]     the epoch
-- KEYS[2]     the counters
-- ARGV[1]     the pattern of lock keys
-- ARGV[2]     the number of nodes
-- ARGV[3]     the cursor, or '' to begin
-- Result      {identity, state, the time in µs}, where state is one of:
--             'replica': the node is not a master
--             'valid': the node has an epoch, and may vote for this client; its MaxTTL follows, and the
--               longest TTL of a long lock here or 0
--             'epoch': the node has an epoch, but may not vote for this client; the same follows
--             'keys': the node has no epoch, but counters, or keys that may be locks
--             'blank': the node has no epoch, no counters and no such keys
--             'more': the node is blank so far, but keys remain to be read; the cursor follows

local info = read_info('replication')
local identity = string.match(info, 'master_replid:(%x+)')
local time = redis.call('TIME')
local now = string.format('%.0f', time[1] * 1000000 + time[2])
if not string.find(info, 'role:master', 1, true) then
  return {identity, 'replica', now}
end
local epoch = redis.call('GET', KEYS[1])
if epoch then
  local epoch_identity, max_ttl, n, admitted, quarantine, floor = string.match(epoch, '^(%x+)|(%d+)|(%d+)|(%d+)|(%d+)|(%d*)$')
  local valid = epoch_identity == identity and n == ARGV[2] and (floor ~= '' or now / 1000 >= admitted + quarantine)
  local _, long_lock_ttl = report_ttls(0)
  return {identity, valid and 'valid' or 'epoch', now, tonumber(max_ttl or 0), long_lock_ttl}
end
if redis.call('EXISTS', KEYS[2]) == 1 and redis.pcall('ZREVRANGE', KEYS[2], 0, 0)[1] ~= '${quarantine_start}' then
  -- ZREVRANGE may be denied, because a user needs that permission only after a restart.
  return {identity, 'keys', now}
end
-- These keys stay when an operator deletes the epoch, and are no locks.
local library_keys = {
  [namespace .. '${identity_key}'] = true,
  [ttls_key] = true,
  [long_locks_key] = true,
  [namespace .. '${evictions_key}'] = true,
  [namespace .. '${witness_key}'] = true,
  [KEYS[2]] = true,
}
-- A cursor that was made for other data is ignored, and the scan begins again.
local cursor = string.match(ARGV[3], '^' .. identity .. ' (%d+)$') or '0'
for _ = 1, 10 do
  local page = redis.call('SCAN', cursor, 'MATCH', ARGV[1], 'COUNT', 1000)
  for _, key in ipairs(page[2]) do
    if not library_keys[key] then
      return {identity, 'keys', now}
    end
  end
  cursor = page[1]
  if cursor == '0' then
    return {identity, 'blank', now}
  end
end
return {identity, 'more', now, identity .. ' ' .. cursor}
