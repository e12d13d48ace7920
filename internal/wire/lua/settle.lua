-- Let a node vote after its quarantine: store the floor, which its tokens stay above. (R10)
-- Before that it takes over what the others say of MaxTTL, which may change how long its
-- quarantine is. (R9)
-- KEYS[1]  epoch   KEYS[2]  counters, and a client's time in ms when the quarantine began,
--          with a minus sign
-- ARGV[1]  floor in µs, computed from the other nodes after the quarantine had ended
-- ARGV[2]  this node's time in µs before the others were read. The client may have been
--          suspended since then, and the node may be in another quarantine
-- ARGV[3]  how long the quarantine must have been over at that time, in ms; 0 if
--          enough of the others vote
-- ARGV[4]  the client's time in ms, or ''
-- ARGV[5]  MaxTTL in ms, or 0 to leave it   ARGV[6]  how long the quarantine must be, in ms
-- ARGV[7]  the lag, see kept, or ''
-- ARGV[8]  this node's MaxTTL before the others were read, or ''. An operator may have
--          changed it since, and the others' too
-- ARGV[9]  eviction, see evictions.lua
-- Reply    1 if the node may grant now, 0 if its quarantine was not over for that long, or
--          if it has no valid epoch
local id = string.match(redis.call('INFO', 'replication'), 'master_replid:(%x+)')
local was, ttl, n, admitted, wait, floor = string.match(redis.call('GET', KEYS[1]) or '', '^(%x+)|(%d+)|(%d+)|(%d+)|(%d+)|(%d*)$')
if was ~= id or floor == '' and ARGV[2] / 1000 < tonumber(admitted) then
  return 0
end
if floor ~= '' then
  return 1
end
local function store(floor)
  redis.call('SET', KEYS[1], string.format('%s|%s|%s|%.0f|%.0f|%s', id, ttl, n, admitted, wait, floor))
end
redis.call('DEL', KEYS[2] .. ':') -- so that a full node allows the other writes: see though_full in readers.lua
if ARGV[8] ~= '' and ARGV[8] ~= ttl then
  return 0
end
admitted, wait = tonumber(admitted), tonumber(wait)
if ARGV[5] ~= '0' then
  local less = ttl - ARGV[5]
  if less > 0 then
    in_use(ttl, ARGV[9])
    wait = ARGV[3] == '0' and wait - less or wait -- its own was a guess, or is from an old snapshot
  end
  ttl, wait = ARGV[5], math.max(wait, ARGV[6] + (tonumber(ARGV[7]) or 0))
  store('')
end
local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]
if math.min(now, tonumber(ARGV[2])) / 1000 < admitted + wait + ARGV[3] then
  return 0
end
-- The node's clock may have been set forward since, as NTP does after a boot or a snapshot.
-- Clients' clocks say so: then the quarantine ends by them. They need to agree within half a
-- second only. If this client's is behind that of the first, it counts from now.
local clock = tonumber(ARGV[4]) or math.floor(now / 1000)
local passed = math.max(0, clock + (redis.call('ZSCORE', KEYS[2], '${quarantine_start}') or 0))
if passed < wait - 500 then
  admitted = math.floor(now / 1000) - passed
  store('')
  redis.call('ZADD', KEYS[2], string.format('%.0f', passed - clock), '${quarantine_start}')
  return 0
end
store(string.format('%.0f', math.max(tonumber(ARGV[1]), now)))
return 1
