-- This script prolongs the life of keys that hold their values, and never shortens it. It sets a
-- missing value again only if the client asks for a repair and the node may vote (R12). A long lock is
-- confirmed only if the node may vote, because the pruning in its catch-up could undo that (R19).
--
-- KEYS[1…n]   the keys of the locks
-- KEYS[n+1…]  the epoch and the counters, with guard or fencing
-- ARGV[1]     the TTL in ms from now, or '' if each lock has its own
-- ARGV[2]     '1' with fencing, else ''
-- ARGV[3]     the fleet's MaxTTL as the client knows it, or '' without the guard
-- ARGV[4]     the number of nodes
-- ARGV[5]     the failover lag in ms, or '' for a node without replicas
-- ARGV[6]     the eviction state; see evictions.lua
-- ARGV[7]     '1' if the TTL only reaches the end that the locks have already; see Check in package protocol.
--               'placeholder' to list placeholders instead of extending them (R11); else ''
-- ARGV[8]     '1' if the locks come without the last three arguments; see ExtendMany in package protocol
-- ARGV[9…]    for each lock: the holder's value, its TTL if ARGV[1] is '', the number of its counter,
--               its token, and '1' to repair, which is ignored without the guard
-- Result      a list with one of these for each lock:
--             1 if the key holds the value; 2 if the value was missing and was set again;
--             {PTTL, value, lost} of another holder, or {-2, '', lost} if the key is free or fails a
--               check, where lost is 1 if the node has not caught up or fails a check, else 0;
--             an error of Redis; or the abstention that check_old_master or check_vote returns

-- A repair may find the key taken (R12). Each competing attempt occupies the key for a round trip, and frequent
-- attempts leave no gap for the repair. So such a repair leaves a member in the key's queue, which
-- keeps newcomers out until the repair is repeated. It lapses as an agent does; see queue.lua.
local repair_member = '@repair'
local longest_repair_wait = 500 -- This is in ms.

-- expect_repair keeps newcomers away from a key. It uses pcall, because some users may not write queues.
-- The member covers the holder's pause, which is at most a fifth of the TTL, and a round trip. It lapses sooner near the
-- end of a lease. It must not last much longer, because it also keeps newcomers away after the lock's release.
local function expect_repair(key, ttl)
  local repair_wait = math.min(longest_repair_wait, math.ceil(ttl * 2 / 5))
  local queue = queue_key(key)
  redis.pcall('ZADD', queue, string.format('%.0f', -now_millis() - repair_wait), repair_member)
  local left = redis.pcall('PTTL', queue)
  if type(left) == 'number' and left < repair_wait then
    redis.pcall('PEXPIRE', queue, repair_wait)
  end
end

local function stop_expecting_repair(key)
  local queue = queue_key(key)
  redis.pcall('ZREM', queue, repair_member)
end

local shared_ttl = ARGV[1] ~= '' and ARGV[1]
local shared_argument_count = 8
local values_only = ARGV[8] == '1'
local arguments_per_lock = (values_only and 1 or 4) + (shared_ttl and 0 or 1)
local stores_tokens = ARGV[2] ~= '' and not values_only
local is_check = ARGV[7] == '1'
local epoch_key = KEYS[#KEYS - 1]
local counters = KEYS[#KEYS]
-- counter_updates has pairs of a token and the counter that must be raised to it.
local counter_updates = {}
local has_guard = ARGV[3] ~= ''
local epoch = has_guard and read_epoch(epoch_key)
local lacks_epoch = has_guard and not epoch
-- A node without a floor has not caught up yet.
local lacks_floor = has_guard and not (epoch and epoch.floor)
local max_ttl = epoch and epoch.max_ttl or ARGV[3]
local max_ttl_number = has_guard and tonumber(max_ttl)
local shared_ttl_number = shared_ttl and tonumber(shared_ttl)
local longest_recorded_ttl = 0

-- Without tokens and guard, a writer needs only PEXPIRE, which a node at its maxmemory allows.
local writes_allowed = false
if stores_tokens or has_guard then
  allow_writes_when_full(KEYS[1])
  writes_allowed = true
end

local has_voted, vote_abstention, vote_epoch

-- vote_once returns the results of check_vote, which are the same for the whole batch.
local function vote_once()
  if not has_voted then
    has_voted = true
    vote_abstention, vote_epoch = check_vote(epoch_key, ARGV[4], ARGV[6])
  end
  return vote_abstention, vote_epoch
end

-- extend handles one lock, and returns its part of the result.
local function extend(key, value, ttl, counter, token, repair)
  local holder = redis.pcall('GET', key)
  if type(holder) == 'table' then
    -- The key has another type. The error must not hide the results for the other locks.
    return holder
  end
  holder = lift_barrier(key, holder)
  local for_reader = is_reader(value)
  local left = holder == value and redis.call('PTTL', key) or for_reader and reader_time_left(key, value, holder)
  local abstention = left and check_old_master(vote_once, ARGV[5], left, ARGV[6])
  if abstention then
    return abstention
  end
  if not left then
    local may_repair = repair == '1' and has_guard
    if holder and not (for_reader and holder == readers_marker) then
      if may_repair then
        expect_repair(key, ttl)
      end
      return {redis.call('PTTL', key), cut_value(holder), lacks_floor and 1 or 0}
    elseif not may_repair then
      return {-2, '', lacks_floor and 1 or 0}
    end
  end
  local ttl_number = shared_ttl_number or tonumber(ttl)
  local exceeds_max_ttl = has_guard and ttl_number > max_ttl_number
  if ARGV[7] == 'placeholder' then
    -- No catch-up prunes a placeholder, so a node in quarantine may list it too.
    if exceeds_max_ttl then
      list_placeholder(key, value, left)
    end
    return 1
  end
  local is_long = exceeds_max_ttl and not (left and is_covered_by_quarantine(key, value, ttl, max_ttl))
  abstention = (is_long or not left) and vote_once()
  if abstention and not is_check then
    return abstention
  elseif abstention and not left then
    -- A node that abstains must still tell a check that it has lost the lock.
    return {-2, '', 1}
  end
  -- A node that abstains gets here only for a check of a value that it has. The key may lack the last
  -- extension, as after a failover, and gets that back.
  -- That does not count as a vote, so the holder checks again.
  if is_long then
    list_long_lock(key, value, ttl, ARGV[6])
  elseif (exceeds_max_ttl or lacks_epoch) and ttl_number > longest_recorded_ttl then
    -- Quarantines must cover an unlisted TTL that the epoch does not (R9). A record covers the shorter
    -- TTLs of the batch too. Clients send the longest first, so one is usually enough.
    record_ttl_in_use(ttl, ARGV[6])
    longest_recorded_ttl = ttl_number
  end
  if for_reader and not writes_allowed then
    allow_writes_when_full(key)
    writes_allowed = true
  end
  if for_reader then
    add_reader(key, value, ttl, holder)
  elseif not left then
    redis.call('SET', key, value, 'PX', ttl)
  elseif left < ttl_number then
    redis.call('PEXPIRE', key, ttl)
  end
  if not left then
    stop_expecting_repair(key)
  end
  if stores_tokens and for_reader and not holder then
    -- A repair makes this the first reader here. Writers may have come since it got its token.
    raise_counter(counters, counter, token, 0, tonumber(token))
  elseif stores_tokens then
    counter_updates[#counter_updates + 1], counter_updates[#counter_updates + 2] = token, counter
  end
  return abstention or left and 1 or 2
end

local n = (#ARGV - shared_argument_count) / arguments_per_lock
local replies = {}
if values_only then
  local may_record_ttl = lacks_epoch
    or has_guard and (shared_ttl_number or longest_own_ttl(shared_argument_count)) > max_ttl_number
  -- One check of the old master serves all keys, because a remaining life of 0 is the worst case.
  if not may_record_ttl and not check_old_master(vote_once, ARGV[5], 0, ARGV[6]) then
    replies = prolong_writers(n, shared_argument_count, shared_ttl)
  end
end
local shape = 'all usual'
for i = 1, n do
  if not replies[i] then
    local first = shared_argument_count + (i - 1) * arguments_per_lock + 1
    local ttl = shared_ttl or ARGV[first + 1]
    if values_only then
      replies[i] = extend(KEYS[i], ARGV[first], ttl)
    else
      local last = first + arguments_per_lock - 1
      replies[i] = extend(KEYS[i], ARGV[first], ttl, ARGV[last - 2], ARGV[last - 1], ARGV[last])
    end
    if replies[i] ~= 1 then
      shape = 'list'
    end
  end
end
if #counter_updates > 0 then
  redis.call('ZADD', counters, 'GT', unpack(counter_updates))
end
return replies, shape
