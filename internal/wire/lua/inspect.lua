-- Read who holds the key.
-- KEYS[1]  the lock's key
-- Reply    {PTTL, value}, or {-2, ''} if there is no key. If readers share the key, their
--          values follow, at most a hundred
local reply = {redis.call('PTTL', KEYS[1]), redis.call('GET', KEYS[1]) or ''}
if reply[2] == marker then
  for _, reader in ipairs(redis.call('ZRANGEBYSCORE', readers_of(KEYS[1]), string.format('(%.0f', millis()), '+inf', 'LIMIT', 0, 100)) do
    table.insert(reply, reader)
  end
end
return reply
