-- This script reads who holds a lock.
--
-- KEYS[1]     the key of the lock
-- ARGV[1]     '1' to list all readers, or all values of a barrier; else ''
-- ARGV[2]     '1' to shorten a long value; else ''
-- Result      {PTTL, value}, or {-2, ''} if there is no key. If readers share the key, the values of
--               at most 100 of them follow, unless ARGV[1] asks for more

local reply = {redis.call('PTTL', KEYS[1]), redis.call('GET', KEYS[1]) or ''}
if ARGV[2] == '1' then
  reply[2] = cut_value(reply[2])
end
local lists_all = ARGV[1] == '1'
local limit = lists_all and -1 or 100
if reply[2] == readers_marker or lists_all and reply[2] == barrier then
  fail_if_set_is_elsewhere(KEYS[1])
  for _, reader in ipairs(redis.call('ZRANGEBYSCORE', readers_key(KEYS[1]), string.format('(%.0f', now_millis()), '+inf', 'LIMIT', 0, limit)) do
    table.insert(reply, reader)
  end
end
return reply
