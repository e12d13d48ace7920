-- This script releases a lock, but keeps its name taken for the rest of a MinHold (R11). The key gets
-- a placeholder that nobody holds, so a late request about the old value can neither end nor prolong
-- it.
--
-- KEYS[1]     the key of the lock
-- KEYS[2…]    the epoch and the counters, with guard or fencing
-- ARGV[1]     the holder's value
-- ARGV[2]     the placeholder
-- ARGV[3]     the TTL of the placeholder in ms
-- ARGV[4]     the fleet's MaxTTL as the client knows it, or '' without the guard
-- ARGV[5]     the number of nodes, which is not checked: a release needs no vote
-- ARGV[6]     the eviction state; see evictions.lua
-- Result      1 if the key held the holder's value, else 0

local key, value = KEYS[1], ARGV[1]
local placeholder, ttl = ARGV[2], ARGV[3]

-- needs_listing returns true if the placeholder outlasts a quarantine, so that a restarted node needs a
-- copy of it (R19).
local function needs_listing()
  if ARGV[4] == '' then
    return false
  end
  local epoch = read_epoch(KEYS[2])
  local max_ttl = epoch and epoch.max_ttl or tonumber(ARGV[4])
  if tonumber(ttl) <= max_ttl then
    return false
  end
  -- A user without permission for the list still gets the placeholder, but no copies of it.
  return type(redis.pcall('PTTL', long_locks_key)) == 'number'
end

local is_long = needs_listing()
allow_writes_when_full(key)
lift_barrier(key, redis.pcall('GET', key))
unlist_long_lock(key, value, released_mark)
if not holds_key(key, value) then
  redis.pcall('DEL', replacement_key(key, value))
  return 0
elseif is_reader(value) then
  replace_reader(key, value, placeholder, ttl)
else
  redis.call('SET', key, placeholder, 'PX', ttl)
end
if is_long then
  list_long_lock(key, placeholder, ttl, ARGV[6])
end
-- The woken waiter polls, and so learns when the placeholder expires.
wake_waiters(key)
return 1
