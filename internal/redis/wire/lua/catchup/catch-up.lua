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
-- ARGV[12]    the number of nodes
-- Result      1 if the node may grant locks now; 0 if its quarantine was not over for long enough, or
--               if anything else keeps it from voting

local abstention, epoch = check_vote(KEYS[1], ARGV[12], ARGV[9])
local step = ARGV[11]
if not abstention then
  -- The node votes already, so a probe must not lead to a copy.
  return step == 'probe' and 0 or 1
elseif not is_waiting(abstention) or ARGV[2] / 1000 < epoch.admitted then
  return 0
end
local function store_epoch()
  redis.call('SET', KEYS[1], format_epoch(epoch))
end
-- Deleting a key that never exists lets the next writes succeed on a node at its maxmemory; see
-- allow_writes_when_full in readers.lua.
redis.call('DEL', KEYS[2] .. ':')
if ARGV[8] ~= '' and tonumber(ARGV[8]) ~= epoch.max_ttl then
  return 0
end
local full_lag = longest_lag(epoch, tonumber(ARGV[7]) or 0)
local lag = proven_lag(epoch, full_lag)
if lag < full_lag then
  shorten_quarantine(epoch, math.max(longest_unlisted_ttl(epoch.max_ttl), tonumber(ARGV[6])), full_lag, lag)
end
-- The next rule cuts a quarantine that is longer than the other nodes explain. But after a lowering, those
-- report the old MaxTTL only until it has passed, which may be during the lag. So nothing is cut in that time.
local left = epoch.admitted + epoch.quarantine - read_clock_ms()
local only_lag_is_left = 0 < left and left <= full_lag
if ARGV[5] ~= '0' then
  local lowered_by = epoch.max_ttl - ARGV[5]
  if lowered_by > 0 then
    record_ttl_in_use(string.format('%.0f', epoch.max_ttl), ARGV[9])
    -- The node's own MaxTTL was a client's guess or came from an old snapshot, so the quarantine may
    -- shrink.
    local enough_others_vote = ARGV[3] == '0'
    if enough_others_vote and not only_lag_is_left then
      epoch.quarantine = epoch.quarantine - lowered_by
    end
  end
  epoch.max_ttl = tonumber(ARGV[5])
  epoch.quarantine = math.max(epoch.quarantine, ARGV[6] + lag)
  store_epoch()
end
-- The wait for long locks is not stored, so that it ends as soon as some client can copy them.
local wait = step == 'wait' and math.max(epoch.quarantine, ARGV[10] + lag) or epoch.quarantine
local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]
if math.min(now, tonumber(ARGV[2])) / 1000 < epoch.admitted + wait + ARGV[3] then
  return 0
end
-- The node's clock may have been set forward, as NTP does after a boot or a snapshot. The clocks of
-- clients reveal that, and then the quarantine ends by them. They need to agree only within half a
-- second. If this client's clock is behind that of the client that started the quarantine, the
-- quarantine counts from now.
local client_now = tonumber(ARGV[4]) or math.floor(now / 1000)
local elapsed = math.max(0, client_now + (redis.call('ZSCORE', KEYS[2], '${quarantine_start}') or 0))
if elapsed < wait - 500 then
  epoch.admitted = math.floor(now / 1000) - elapsed
  store_epoch()
  redis.call('ZADD', KEYS[2], string.format('%.0f', elapsed - client_now), '${quarantine_start}')
  return 0
end
if step == 'probe' then
  return 1
end
-- The new floor must differ from the last, because clients recognise a quarantine that they have missed by that.
epoch.floor = math.max(tonumber(ARGV[1]), now, read_kept_floor() + 1)
if ARGV[10] ~= '0' then
  -- A copied writer may have stored its token here since ARGV[1] was computed. A reader that joins a
  -- copied reader would share that token, unless the floor makes it raise the counter (R15).
  local highest_counter = redis.call('ZREVRANGE', KEYS[2], 0, 0, 'WITHSCORES')[2] or 0
  epoch.floor = math.max(epoch.floor, tonumber(highest_counter))
end
keep_floor(epoch, redis.call)
store_epoch()
return 1
