-- Delete the key, whatever value it holds. A key of another type makes GET fail, and
-- stays. The holders are told (at most a thousand readers), and so is the first waiter.
-- KEYS[1]  the lock's key
-- Reply    1 if there was a key, else 0
local key = KEYS[1]
local holder = redis.call('GET', key)
if not holder then
  return 0
end
local holders = {holder}
if holder == marker then
  holders = redis.call('ZRANGEBYSCORE', readers_of(key), string.format('(%.0f', millis()), '+inf', 'LIMIT', 0, 1000)
end
redis.call('DEL', key, readers_of(key))
for _, value in ipairs(holders) do
  tell(value, 'forced', key, value, '0', '')
end
wake(key)
return 1
