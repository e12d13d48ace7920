-- Release a key, and hand it over to the waiter that the holder names. That happens only
-- if this node may vote, and if the waiter is still in the queue and listens.
-- (R9, R10, R13) If the key is free, because the holder did not have this node, the
-- waiter gets it too.
-- KEYS[1]  the lock's key   KEYS[2]  queue
-- KEYS[3]  epoch            KEYS[4]  counters
-- ARGV[1]  the holder's value   ARGV[2]  "TTL|value" of the waiter
-- ARGV[3]  the guess for guard, or '' without it      ARGV[4]  N
-- ARGV[5]  the name's counter, or '' without fencing  ARGV[6]  proposal in µs
-- ARGV[7]  eviction, see evictions.lua
-- Reply    1 if the key held the holder's value, else 0
local key, queue, next = KEYS[1], KEYS[2], ARGV[2]
local holder = redis.call('GET', key)
local mine = holder == ARGV[1]
if holder and not mine then
  redis.pcall('DEL', heir_of(key, ARGV[1]))
  return 0
end
local ttl, value = string.match(next, '^(%d+)|(.*)$')
local no, floor = guard(KEYS[3], ARGV[3], ARGV[4], ttl, ARGV[7])
if not no and redis.call('ZREM', queue, next, '!' .. next) > 0 then
  local now, token = micros(), 0
  if ARGV[5] ~= '' then
    token = raise(KEYS[4], ARGV[5], ARGV[6], floor, now + 60000000)
  end
  if tell(now, value, 'granted', key, value, string.format('%.0f', token), next_writer(queue)) then
    redis.call('SET', key, value, 'PX', ttl)
    return mine and 1 or 0
  end
end
if mine then
  redis.call('DEL', key)
  wake(key)
end
return mine and 1 or 0
