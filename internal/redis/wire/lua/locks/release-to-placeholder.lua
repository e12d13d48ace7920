-- This script releases locks, but keeps their names taken for the rest of a MinHold (R11). Each key gets
-- a placeholder that nobody holds, so a late request about the old value can neither end nor prolong
-- it.
--
-- KEYS[1…n]   the keys of the locks
-- ARGV[1…]    for each lock: the holder's value, the placeholder, and the TTL of the placeholder in ms
-- Result      a list with one of these for each lock: 1 if the key held the holder's value; 0 if it did not; or an
--               error of Redis

local function release_to_placeholder(i)
  local key = KEYS[i]
  local value, placeholder, ttl = unpack(ARGV, 3 * i - 2, 3 * i)
  local holder = lift_barrier(key, redis.pcall('GET', key))
  unlist_long_lock(key, value, released_mark)
  if type(holder) == 'table' then
    return holder -- The key has another type, which must not prevent the release of the other locks.
  elseif not holds_key(key, value) then
    redis.pcall('DEL', replacement_key(key, value))
    return 0
  elseif is_reader(value) then
    replace_reader(key, value, placeholder, ttl)
  else
    redis.call('SET', key, placeholder, 'PX', ttl)
  end
  -- The woken waiter polls, and so learns when the placeholder expires.
  wake_waiters(key)
  return 1
end

allow_writes_when_full(KEYS[1])
local replies = {}
for i = 1, #KEYS do
  replies[i] = release_to_placeholder(i)
end
return replies, 'list'
