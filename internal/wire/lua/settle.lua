-- This script lets a node vote after its quarantine, by storing the floor that its tokens stay above
-- (R10). First it adopts the MaxTTL of the other nodes, which may change the length of the quarantine
-- (R9).
--
-- KEYS[1]     the epoch
-- KEYS[2]     the counters. One member has the negated time in ms, by a client's clock, at which the
--               quarantine began
-- ARGV[1]     the floor, computed from the other nodes after the quarantine had ended
-- ARGV[2]     this node's time in µs before the other nodes were read. The client may have been
--               suspended since, and the node may be in another quarantine by now
-- ARGV[3]     how long the quarantine must have been over at that time, in ms; 0 if enough other nodes
--               vote
-- ARGV[4]     the client's time in ms, or ''
-- ARGV[5]     the new MaxTTL in ms, or 0 to leave it
-- ARGV[6]     the shortest length of the quarantine in ms
-- ARGV[7]     the failover lag in ms, or '' for a node without replicas
-- ARGV[8]     this node's MaxTTL before the other nodes were read, or ''. An operator may have changed
--               it since, on all nodes
-- ARGV[9]     the eviction state; see evictions.lua
-- ARGV[10]    the longest TTL in ms of a long lock on any node, or 0 (R19)
-- ARGV[11]    what is done about long locks; see LongLockStep in package protocol
-- Result      1 if the node may grant locks now; 0 if its quarantine was not over for long enough, or
--               if it has no valid epoch

local identity = string.match(read_info('replication'), 'master_replid:(%x+)')
local epoch_identity, max_ttl, n, admitted, quarantine, floor = string.match(redis.call('GET', KEYS[1]) or '', '^(%x+)|(%d+)|(%d+)|(%d+)|(%d+)|(%d*)$')
if epoch_identity ~= identity or floor == '' and ARGV[2] / 1000 < tonumber(admitted) then
  return 0
end
local step = ARGV[11]
if floor ~= '' then
  -- The node votes already, so a probe must not lead to a copy.
  return step == 'probe' and 0 or 1
end
local function store_epoch(floor)
  redis.call('SET', KEYS[1], string.format('%s|%s|%s|%.0f|%.0f|%s', identity, max_ttl, n, admitted, quarantine, floor))
end
-- Deleting a key that never exists lets the next writes succeed on a node at its maxmemory; see
-- allow_writes_when_full in readers.lua.
redis.call('DEL', KEYS[2] .. ':')
if ARGV[8] ~= '' and ARGV[8] ~= max_ttl then
  return 0
end
admitted, quarantine = tonumber(admitted), tonumber(quarantine)
local lag = tonumber(ARGV[7]) or 0
local wait_for_long_locks = ARGV[10] + lag
if step ~= 'wait' and ARGV[10] ~= '0' then
  -- An older client copies no long locks, and makes the quarantine as long as a note. A longer note may have
  -- come since. An excess of up to a minute may instead be a failover lag that only another client knows.
  local needed = math.max(longest_unlisted_ttl(max_ttl), tonumber(ARGV[6])) + lag
  local longest_unknown_lag = 60000
  local is_from_shorter_note = needed + longest_unknown_lag < quarantine and quarantine < wait_for_long_locks
  if quarantine == wait_for_long_locks or is_from_shorter_note then
    quarantine = needed
    store_epoch('')
  end
end
if ARGV[5] ~= '0' then
  local lowered_by = max_ttl - ARGV[5]
  if lowered_by > 0 then
    record_ttl_in_use(max_ttl, ARGV[9])
    -- The node's own MaxTTL was a client's guess or came from an old snapshot, so the quarantine may
    -- shrink.
    quarantine = ARGV[3] == '0' and quarantine - lowered_by or quarantine
  end
  max_ttl, quarantine = ARGV[5], math.max(quarantine, ARGV[6] + lag)
  store_epoch('')
end
-- The wait for long locks is not stored, so that it ends as soon as some client can copy them.
local wait = step == 'wait' and math.max(quarantine, wait_for_long_locks) or quarantine
local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]
if math.min(now, tonumber(ARGV[2])) / 1000 < admitted + wait + ARGV[3] then
  return 0
end
-- The node's clock may have been set forward, as NTP does after a boot or a snapshot. The clocks of
-- clients reveal that, and then the quarantine ends by them. They need to agree only within half a
-- second. If this client's clock is behind that of the client that started the quarantine, the
-- quarantine counts from now.
local client_now = tonumber(ARGV[4]) or math.floor(now / 1000)
local elapsed = math.max(0, client_now + (redis.call('ZSCORE', KEYS[2], '${quarantine_start}') or 0))
if elapsed < wait - 500 then
  admitted = math.floor(now / 1000) - elapsed
  store_epoch('')
  redis.call('ZADD', KEYS[2], string.format('%.0f', elapsed - client_now), '${quarantine_start}')
  return 0
end
if step == 'probe' then
  return 1
end
floor = math.max(tonumber(ARGV[1]), now)
if ARGV[10] ~= '0' then
  -- A copied writer may have stored its token here since ARGV[1] was computed. A reader that joins a
  -- copied reader would share that token, unless the floor makes it raise the counter (R15).
  local highest_counter = redis.call('ZREVRANGE', KEYS[2], 0, 0, 'WITHSCORES')[2] or 0
  floor = math.max(floor, tonumber(highest_counter))
end
store_epoch(string.format('%.0f', floor))
return 1
