-- This script takes a lock away from its holders. A key of another type makes GET fail, and stays. Each
-- of those holders and the first waiter get a message.
--
-- KEYS[1]     the key of the lock
-- ARGV[1…]    the values to delete, so that later holders and application data are spared
-- Result      1 if anything was deleted, else 0

local key = KEYS[1]
local holder = redis.call('GET', key)
if not holder then
  return 0
end
local holders = {holder}
if holds_set(holder) then
  fail_if_set_is_elsewhere(key)
  holders = redis.call('ZRANGEBYSCORE', readers_key(key), string.format('(%.0f', now_millis()), '+inf')
end
local is_named = {}
for _, value in ipairs(ARGV) do
  is_named[value] = true
end
local forced = {}
for _, value in ipairs(holders) do
  if is_named[value] then
    table.insert(forced, value)
  end
end

local frees_key = #forced == #holders
if frees_key then
  redis.call('DEL', key)
  if holds_set(holder) then
    -- The set may have expired, and a command that names a missing key fails while its hash slot moves.
    redis.pcall('DEL', readers_key(key))
  end
elseif #forced == 0 then
  return 0
else
  for _, value in ipairs(forced) do
    redis.call('ZREM', readers_key(key), value)
  end
  expire_with_last_reader(key)
end
for _, value in ipairs(forced) do
  unlist_long_lock(key, value, forced_mark)
  remove_entry_of(placeholders_key, key, value, forced_mark)
  publish(value, 'forced', key, cut_value(value), '0', '')
end
if frees_key then
  wake_waiters(key)
end
return 1
