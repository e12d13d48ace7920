-- This script deletes the key of a lock, whatever value it holds. A key of another type makes GET
-- fail, and stays. The holder, or up to 1000 readers, and the first waiter each get a message.
--
-- KEYS[1]     the key of the lock
-- Result      1 if there was a key, else 0

local key = KEYS[1]
local holder = redis.call('GET', key)
if not holder then
  return 0
end
local holders = {holder}
if holds_set(holder) then
  fail_if_set_is_elsewhere(key)
  holders = redis.call('ZRANGEBYSCORE', readers_key(key), string.format('(%.0f', now_millis()), '+inf', 'LIMIT', 0, 1000)
end
redis.call('DEL', key)
-- An exclusive lock has no set, and a command that names a missing key fails while its hash slot moves.
redis.pcall('DEL', readers_key(key))
for _, value in ipairs(holders) do
  unlist_long_lock(key, value, forced_mark)
  publish(value, 'forced', key, value, '0', '')
end
wake_waiters(key)
return 1
