-- This script sets the placeholders of MinHolds on a node that may have lost them (R11). It only takes keys that are
-- free or shared, so it displaces no lock, and is safe whether or not the node votes. Clients take turns, only to save
-- work, so the script also sets the placeholders of a copy that lacks the turn. The turn is separate from the turn of
-- copy-long-locks.lua, for which the node's vote waits.
--
-- KEYS[1…n]   the keys of the placeholders
-- KEYS[n+1]   the epoch, which only tells a cluster or a proxy where the script belongs
-- ARGV[1]     a random text that names this copy
-- ARGV[2]     for how many ms its turn lasts from now, or 0 to end the turn
-- ARGV[3]     the eviction state; see evictions.lua
-- ARGV[4…]    for each placeholder: its value, the ms that it has left, and the number of its key's counter
-- Result      0 if it is another copy's turn, else 1; or an error if the node is too full for a copy

-- script_reserve is the memory in bytes that the scripts of a catch-up may need, however few placeholders there are.
-- Since Redis 7.4 the Lua heap counts as used memory, and its garbage alone can reach 600 KB.
local script_reserve = 1024 * 1024

local function lists_more_than(count)
  return #redis.call('ZREVRANGE', placeholders_key, count, count) > 0
end

-- is_too_full returns true if a copy is likely to cause an eviction, which would start another quarantine and another
-- copy. Besides the reserve, a copy needs a kilobyte for each entry of the list, but at most a tenth of the memory. With
-- the witness guard, read_info returns nothing, and the node is never too full.
local function is_too_full()
  if ARGV[3] == '' then
    return false
  end
  local memory = read_info('memory')
  local used = string.match(memory, '\nused_memory:(%d+)')
  local limit = string.match(memory, '\nmaxmemory:([1-9]%d*)')
  if not used or not limit or string.find(memory, '\nmaxmemory_policy:noeviction', 1, true) then
    return false
  end
  local spare = limit - used - script_reserve
  return spare < 0 or spare < limit / 10 and lists_more_than(math.floor(spare / 1024))
end

-- This check comes before the turn is taken, because a full node would evict that key too.
if ARGV[2] ~= '0' and is_too_full() then
  return redis.error_reply('FULL too little free memory to restore minimum holds: free some memory or raise maxmemory')
end

local copier_key = namespace .. '${placeholder_turn}'
local copier = redis.call('GET', copier_key)
local has_turn = not copier or copier == ARGV[1]
allow_writes_when_full(copier_key)
if has_turn and ARGV[2] == '0' then
  redis.call('DEL', copier_key)
elseif has_turn then
  redis.call('SET', copier_key, ARGV[1], 'PX', ARGV[2])
end

local restores_listed = may_have_evicted(ARGV[3])

-- needs_copy returns false if this node has the placeholder already, or knows that it was removed.
local function needs_copy(key, value)
  local entry = list_entry(key, value)
  -- An entry without its key shows a removal that has left no tombstone, such as a deletion by hand.
  if not restores_listed and redis.call('ZSCORE', placeholders_key, entry) then
    return false
  end
  local forced_until = redis.call('ZSCORE', tombstones_key, tombstone_of(entry) .. forced_mark)
  return tonumber(forced_until or 0) < now_millis()
end

-- advance_counter raises a key's counter for its first reader. Later readers use the counter as their token, which must
-- differ from the token of an earlier writer (R15). If the counter is missing, the next reader gets a new token anyway.
local function advance_counter(member)
  local counters = namespace .. '${counters_key}'
  local token = redis.call('ZSCORE', counters, member)
  if token then
    redis.call('ZADD', counters, string.format('%.0f', token + 1), member)
  end
end

local function copy(key, value, ttl, counter)
  local holder = redis.pcall('GET', key)
  if not holder and is_reader(value) then
    advance_counter(counter)
    add_reader(key, value, ttl, holder)
  elseif not holder then
    redis.call('SET', key, value, 'PX', ttl)
  elseif holder == readers_marker and is_reader(value) then
    add_reader(key, value, ttl, holder)
  elseif holder ~= value then
    return
  end
  list_placeholder(key, value, ttl)
end

for i = 1, #KEYS - 1 do
  local value = ARGV[3 * i + 1]
  if needs_copy(KEYS[i], value) then
    copy(KEYS[i], value, ARGV[3 * i + 2], ARGV[3 * i + 3])
  end
end
return has_turn and 1 or 0
