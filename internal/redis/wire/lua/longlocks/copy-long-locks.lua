-- This script sets long locks on a node that has not caught up yet, and prunes those that the other
-- nodes do not have (R19). Clients take turns at this, only to save work: overlapping copies are safe.
--
-- KEYS[1…n]   the keys of the locks
-- KEYS[n+1]   the epoch
-- ARGV[1]     a random text that names this copy
-- ARGV[2]     for how many ms its turn lasts from now, or 0 to end the turn
-- ARGV[3]     this node's time in µs before the other nodes were read; see catch-up.lua
-- ARGV[4]     the eviction state; see evictions.lua
-- ARGV[5]     the layout, which without groups is the number of nodes
-- ARGV[6…]    for each lock: its value, and the ms that it has left, or 0 to prune it
-- Result      1 if it is done; 0 if it is another copy's turn, or if the node votes or has lost data
--               since the other nodes were read

local copier_key = namespace .. '${copier_key}'
local copier = redis.call('GET', copier_key)
if copier and copier ~= ARGV[1] then
  return 0
elseif ARGV[2] == '0' then
  redis.call('DEL', copier_key)
  return 1
end
local abstention, epoch = check_vote(KEYS[#KEYS], ARGV[5], ARGV[4])
if not is_waiting(abstention) or ARGV[3] / 1000 < epoch.admitted then
  return 0
end
allow_writes_when_full(copier_key)
redis.call('SET', copier_key, ARGV[1], 'PX', ARGV[2])

local function add_to_set(key, value, ttl)
  redis.call('ZADD', readers_key(key), 'GT', string.format('%.0f', now_millis() + ttl), value)
end

-- add_to_barrier makes a key refuse everybody for ttl ms, or for as long as its holder has left. It must
-- not simply replace the holder: the node may have renewed that one during its quarantine.
local function add_to_barrier(key, value, ttl, holder, holder_left)
  if not holds_set(holder) then
    redis.call('DEL', readers_key(key))
    add_to_set(key, holder, holder_left)
  end
  add_to_set(key, value, ttl)
  local lifetime = string.format('%.0f', math.max(tonumber(ttl), holder_left))
  redis.call('SET', key, barrier, 'PX', lifetime)
  redis.call('PEXPIRE', readers_key(key), lifetime)
end

-- holds_only_placeholders returns true if a key is taken, but only for MinHolds (R11).
local function holds_only_placeholders(key, holder)
  local values = {holder}
  if holds_set(holder) then
    values = redis.call('ZRANGEBYSCORE', readers_key(key), string.format('(%.0f', now_millis()), '+inf')
  end
  for _, value in ipairs(values) do
    if not tonumber(redis.pcall('ZSCORE', placeholders_key, list_entry(key, value))) then
      return false
    end
  end
  return #values > 0
end

-- set_or_join puts a value into a key that may be taken. It returns false if it has left the key alone.
local function set_or_join(key, value, ttl)
  local holder_left = redis.call('PTTL', key)
  local holder = redis.pcall('GET', key)
  if holder_left == -1 or type(holder) == 'table' then
    -- The key has somebody's data, which must stay, and which keeps the name taken.
    return false
  end
  if is_reader(value) and (not holder or holder == readers_marker) then
    add_reader(key, value, ttl, holder)
  elseif holder and holder ~= value and holds_only_placeholders(key, holder) then
    -- Nobody holds a placeholder. A barrier would refuse the renewals of the lock until the MinHold ends.
    redis.call('DEL', key)
    return set_or_join(key, value, ttl)
  elseif holder and holder ~= value then
    add_to_barrier(key, value, ttl, holder, holder_left)
  elseif holder_left < tonumber(ttl) then
    redis.call('SET', key, value, 'PX', ttl)
  end
  return true
end

-- The last three digits of a layout are its number of nodes (R17).
local is_only_node = ARGV[5] % 1000 == 1

-- has_ended returns true if this node knows that nobody holds a value. Its release may have come after the
-- lists were read.
local function has_ended(key, value)
  local entry = list_entry(key, value)
  if is_only_node then
    -- The entry was read from this very list, so its absence also shows an end that has left no tombstone.
    return not redis.call('ZSCORE', long_locks_key, entry)
  end
  -- One tombstone of a ForceUnlock proves nothing, so the client counts those.
  local expires_at = redis.call('ZSCORE', tombstones_key, tombstone_of(entry) .. released_mark)
  return tonumber(expires_at or 0) >= now_millis()
end

local function copy(key, value, ttl)
  -- Usually the node is empty, and one command sets the key.
  local was_free = not is_reader(value) and redis.call('SET', key, value, 'NX', 'PX', ttl)
  if was_free or set_or_join(key, value, ttl) then
    list_long_lock(key, value, ttl, ARGV[4])
  end
end

local longest_unlisted = longest_unlisted_ttl(epoch.max_ttl)

-- prune lets a value live only as long as an unlisted lock may. It must not delete the value: the node
-- may have renewed it for such a time during its quarantine.
local function prune(key, value)
  redis.call('ZREM', long_locks_key, list_entry(key, value))
  local holder = redis.pcall('GET', key)
  if holder == value and redis.call('PTTL', key) > longest_unlisted then
    redis.call('PEXPIRE', key, string.format('%.0f', longest_unlisted))
  elseif holds_set(holder) then
    redis.call('ZADD', readers_key(key), 'XX', 'LT', string.format('%.0f', now_millis() + longest_unlisted), value)
    expire_with_last_reader(key)
  end
end

for i = 1, #KEYS - 1 do
  local value = ARGV[2 * i + 4]
  local ttl = ARGV[2 * i + 5]
  if ttl == '0' then
    prune(KEYS[i], value)
  elseif not has_ended(KEYS[i], value) then
    copy(KEYS[i], value, ttl)
  end
end
return 1
