-- This script releases a lock, but keeps its name taken for the rest of a MinHold (R11). The key gets
-- a placeholder that nobody holds, so a late request about the old value can neither end nor prolong
-- it.
--
-- KEYS[1]     the key of the lock
-- ARGV[1]     the holder's value
-- ARGV[2]     the placeholder
-- ARGV[3]     the TTL of the placeholder in ms
-- Result      1 if the key held the holder's value, else 0

local key, value = KEYS[1], ARGV[1]
allow_writes_when_full(key)
lift_barrier(key, redis.pcall('GET', key))
unlist_long_lock(key, value, released_mark)
if not holds_key(key, value) then
  redis.pcall('DEL', replacement_key(key, value))
  return 0
elseif is_reader(value) then
  replace_reader(key, value, ARGV[2], ARGV[3])
else
  redis.call('SET', key, ARGV[2], 'PX', ARGV[3])
end
-- The woken waiter polls, and so learns when the placeholder expires.
wake_waiters(key)
return 1
