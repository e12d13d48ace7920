-- This script reads who holds a lock.
--
-- KEYS[1]     the key of the lock
-- Result      {PTTL, value}, or {-2, ''} if there is no key. If readers share the key, the values of
--               at most 100 of them follow

local reply = {redis.call('PTTL', KEYS[1]), redis.call('GET', KEYS[1]) or ''}
if reply[2] == readers_marker then
  fail_if_set_is_elsewhere(KEYS[1])
  for _, reader in ipairs(redis.call('ZRANGEBYSCORE', readers_key(KEYS[1]), string.format('(%.0f', now_millis()), '+inf', 'LIMIT', 0, 100)) do
    table.insert(reply, reader)
  end
end
return reply
