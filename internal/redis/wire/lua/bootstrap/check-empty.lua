-- This script finds out whether a node is new and empty, before Bootstrap (R9). It reads a large
-- database in steps, so that the server serves other clients in between.
--
-- KEYS[1]     the epoch
-- KEYS[2]     the counters
-- ARGV[1]     the pattern of lock keys
-- ARGV[2]     the number of nodes
-- ARGV[3]     the cursor, or '' to begin
-- ARGV[4]     the eviction state; see evictions.lua
-- Result      {identity, state, the time in µs}, where state is one of:
--             'replica': the node is not a master
--             'valid': the node has an epoch, and votes for this client or lacks only its catch-up or its
--               replicas; its MaxTTL follows, the longest TTL of a long lock here or 0, and 1 if it lists
--               placeholders
--             'epoch': the node has an epoch, but may not vote for this client; the same follows
--             'evicted': the node has no epoch, but may have evicted it
--             'keys': the node has no epoch, but counters, or keys that may be locks
--             'blank': the node has no epoch, no counters and no such keys
--             'more': the node is blank so far, but keys remain to be read; the cursor follows

local identity = read_identity()
local time = redis.call('TIME')
local now = string.format('%.0f', time[1] * 1000000 + time[2])
local abstention, epoch = check_vote(KEYS[1], ARGV[2], ARGV[4])
local reason = abstention and abstention[1]
if reason == 'replica' then
  return {identity, 'replica', now}
end
if epoch or redis.call('EXISTS', KEYS[1]) == 1 then
  local valid = not abstention or reason == 'behind' or is_about_replicas(abstention) and epoch.floor
  local _, long_lock_ttl = report_ttls(0)
  return {identity, valid and 'valid' or 'epoch', now, epoch and epoch.max_ttl or 0, long_lock_ttl, has_placeholders() and 1 or nil}
end
if may_have_evicted_epoch(ARGV[4]) then
  return {identity, 'evicted', now}
end
if redis.call('EXISTS', KEYS[2]) == 1 and redis.pcall('ZREVRANGE', KEYS[2], 0, 0)[1] ~= '${quarantine_start}' then
  -- ZREVRANGE may be denied, because a user needs that permission only after a restart.
  return {identity, 'keys', now}
end
-- These keys stay when an operator deletes the epoch, and are no locks.
local library_keys = {
  [identity_key] = true,
  [follow_key] = true,
  [owner_key] = true,
  [namespace .. '${roll_call_key}'] = true,
  [received_key] = true,
  [ttls_key] = true,
  [long_locks_key] = true,
  [placeholders_key] = true,
  [tombstones_key] = true,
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
