-- Release a lock, but keep its name taken for a while (MinHold). The key gets a value that
-- nobody holds, so no request about the old one that comes late can end or prolong it.
-- KEYS[1]  the lock's key
-- ARGV[1]  the holder's value   ARGV[2]  the value in its place   ARGV[3]  for how long, in ms
-- Reply    1 if the key held the holder's value, else 0
local key, value = KEYS[1], ARGV[1]
though_full(key)
if not holds(key, value) then
  redis.pcall('DEL', heir_of(key, value))
  return 0
elseif shared(value) then
  swap(key, value, ARGV[2], ARGV[3])
else
  redis.call('SET', key, ARGV[2], 'PX', ARGV[3])
end
wake(key) -- the first waiter asks, and so learns when the key expires now
return 1
