-- This script prolongs the life of keys that hold their values, and never shortens it. It sets a
-- missing value again only if the client asks for a repair and the node may vote (R12).
--
-- KEYS[1…n]   the keys of the locks
-- KEYS[n+1…]  the epoch and the counters, with guard or fencing
-- ARGV[1]     the TTL in ms from now
-- ARGV[2]     '1' with fencing, else ''
-- ARGV[3]     the fleet's MaxTTL as the client knows it, or '' without the guard
-- ARGV[4]     the number of nodes
-- ARGV[5]     the failover lag in ms, or '' for a node without replicas
-- ARGV[6]     the eviction state; see evictions.lua
-- ARGV[7…]    for each lock: the holder's value, the number of its counter, its token, and '1' to
--               repair
-- Result      a list with one of these for each lock:
--             1 if the key holds the value; 2 if the value was missing and was set again;
--             {PTTL, value} of another holder; {-2, '', 1 if the node has lost its data, else 0} if
--               the key is free;
--             an error of Redis; or the abstention that check_old_master or guard returns

local ttl = ARGV[1]
local fencing = ARGV[2] ~= ''
local epoch = KEYS[#KEYS - 1]
local counters = KEYS[#KEYS]
-- counter_updates has pairs of a token and the counter that must be raised to it.
local counter_updates = {}
local max_ttl, floor = ttl, 0
if ARGV[3] ~= '' then
  max_ttl, floor = string.match(redis.call('GET', epoch) or '', '^%x+|(%d+)|.*|(%d*)$')
end
max_ttl = max_ttl or ARGV[3]
-- A node without a floor has not caught up yet.
local lacks_floor = not floor or floor == ''
-- A lock from before MaxTTL was lowered keeps its TTL, and quarantines last as long meanwhile (R9).
local exceeds_max_ttl = not floor or tonumber(ttl) > tonumber(max_ttl)
local too_long = exceeds_max_ttl and tonumber(ttl) > longest_ttl(max_ttl) and {'long', max_ttl}

-- extend handles one lock, and returns its part of the result.
local function extend(key, value, counter, token, repair)
  local holder = redis.pcall('GET', key)
  if type(holder) == 'table' then
    -- The key has another type. The error must not hide the results for the other locks.
    return holder
  end
  local for_reader = is_reader(value)
  local left = holder == value and redis.call('PTTL', key) or for_reader and reader_time_left(key, value, holder)
  local abstention = left and (too_long or check_old_master(epoch, ARGV[5], left))
  if abstention then
    return abstention
  end
  if not left then
    if holder and not (for_reader and holder == readers_marker) then
      return {redis.call('PTTL', key), holder}
    elseif repair ~= '1' then
      return {-2, '', lacks_floor and 1 or 0}
    elseif ARGV[3] == '' then
      return redis.error_reply('ERR a repair needs the restart guard')
    end
    abstention = guard(epoch, ARGV[3], ARGV[4], ttl, ARGV[6])
    if abstention then
      return abstention
    end
  end
  if exceeds_max_ttl then
    record_ttl_in_use(ttl, ARGV[6])
    -- All locks of the batch have this TTL, so one record is enough.
    exceeds_max_ttl = false
  end
  if for_reader then
    add_reader(key, value, ttl, holder)
  elseif not left then
    redis.call('SET', key, value, 'PX', ttl)
  elseif left < tonumber(ttl) then
    redis.call('PEXPIRE', key, ttl)
  end
  if fencing and for_reader and not holder then
    -- A repair makes this the first reader here. Writers may have come since it got its token.
    raise_counter(counters, counter, token, 0, tonumber(token))
  elseif fencing then
    counter_updates[#counter_updates + 1], counter_updates[#counter_updates + 2] = token, counter
  end
  return left and 1 or 2
end

if fencing or ARGV[3] ~= '' or is_reader(ARGV[7]) then
  -- Other extensions call only PEXPIRE, which a node at its maxmemory allows.
  allow_writes_when_full(KEYS[1])
end
local replies = {}
for i = 7, #ARGV, 4 do
  local n = #replies + 1
  replies[n] = extend(KEYS[n], ARGV[i], ARGV[i + 1], ARGV[i + 2], ARGV[i + 3])
end
if #counter_updates > 0 then
  redis.call('ZADD', counters, 'GT', unpack(counter_updates))
end
return replies
