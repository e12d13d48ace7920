-- This script starts the quarantine of a node that has evicted keys, whose data is not the data for which
-- its epoch was written, or whose replicas are back after a break (R9).
--
-- KEYS[1]     the epoch
-- KEYS[2]     the identity record; see epoch-records.lua
-- KEYS[3]     the counters
-- ARGV[1]     the MaxTTL in ms for a node without an epoch
-- ARGV[2]     the number of nodes
-- ARGV[3]     the shortest quarantine in ms
-- ARGV[4]     '1' to start the quarantine of a node without an epoch too. Clients ask for that only
--               when they want a lock, or no fleet would stay new enough for Bootstrap
-- ARGV[5]     the failover lag in ms, or '' for a node without replicas; see epoch-records.lua
-- ARGV[6]     the client's time in ms; see catch-up.lua
-- ARGV[7]     the eviction state; see evictions.lua
-- ARGV[8]     the longest TTL in ms that any unlisted lock may have, as far as the client knows, or 0
-- ARGV[9]     '1' to watch a node that gets no epoch; see head-start.lua
-- ARGV[10]    the watch record that the client has kept, or ''
-- Result      what report_status returns; or without an epoch {0, 0, 0, 0}, which a watch record for the
--             client to keep may follow; or the abstention 'replica' or 'config' of check_vote

local abstention, old_epoch = check_vote(KEYS[1], ARGV[2], ARGV[7], true)
local reason = abstention and abstention[1]
if reason == 'config' or reason == 'replica' then
  return abstention
end
-- Deleting a key that never exists lets the next writes succeed on a node at its maxmemory; see
-- allow_writes_when_full in readers.lua.
redis.call('DEL', KEYS[3] .. ':')
local identity = read_identity()
local max_ttl = old_epoch and old_epoch.max_ttl or tonumber(ARGV[1])
local now = read_clock_ms()
local start, client_start = now, ARGV[6]
if redis.call('EXISTS', KEYS[1]) == 0 then
  local watch = name_watch(identity, ARGV[5])
  start, client_start = read_watch_start(KEYS[2], ARGV[10], watch, now, ARGV[6])
  if ARGV[4] ~= '1' then
    local no_epoch = {0, 0, 0, 0}
    if ARGV[9] == '1' then
      no_epoch[5] = continue_watch(KEYS[2], watch, start, client_start, now)
    end
    return no_epoch
  end
end
local old_sentinel = read_sentinel_record('%x+')
identify(KEYS[2], identity, ARGV[5])
if reason == 'new' or reason == 'evicted' then
  -- If MaxTTL was lowered and all nodes have lost their data, only clients remember the longer locks. A node that has
  -- evicted other keys still has that TTL in its record, and must not renew it from what it has told the client.
  -- Otherwise the record would never end while the node keeps evicting.
  if tonumber(ARGV[8]) > longest_unlisted_ttl(max_ttl) and (reason == 'new' or not redis.call('ZSCORE', ttls_key, ARGV[8])) then
    record_ttl_in_use(ARGV[8], ARGV[7])
  end
  local lag = tonumber(ARGV[5]) or 0
  if reason == 'new' then
    lag = math.max(lag, restart_follow_record(identity, now, old_sentinel))
  end
  local epoch = {
    identity = identity,
    max_ttl = max_ttl,
    n = ARGV[2],
    admitted = start,
    quarantine = math.max(longest_unlisted_ttl(max_ttl), ARGV[3] + 0) + lag,
  }
  -- Formats 1, 2 and 3 have the floor only in the epoch.
  keep_floor(old_epoch, redis.call)
  redis.call('SET', KEYS[1], format_epoch(epoch))
  -- The negative score keeps this member below all counters.
  redis.call('ZADD', KEYS[3], '-' .. client_start, '${quarantine_start}')
  record_evictions(ARGV[7], reason == 'evicted' or not old_epoch and may_have_evicted_epoch(ARGV[7]))
end
-- This script runs whenever the eviction policy changes, because clients then connect again.
set_ttls_expiry(ARGV[7])
local new_abstention, new_epoch = check_vote(KEYS[1], ARGV[2], ARGV[7], true)
return report_status(new_abstention, new_epoch, has_placeholders())
