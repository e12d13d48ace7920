-- This script makes the epoch of a hash slot invalid while the slot is being moved (R18). If the move is called off,
-- the slot stays on a master that has given some of its locks away. The invalid epoch then puts the node in quarantine.
-- The script touches no other key, because a key that is missing from a moving slot makes a script fail.
--
-- KEYS[1]     the epoch
-- Result      1

local epoch = read_epoch(KEYS[1])
if not epoch then
  return 1
end
-- No server has this identity. The rest of the epoch stays, so that the MaxTTL is not lost.
epoch.identity = string.rep('0', 40)
if redis.pcall('SET', KEYS[1], format_epoch(epoch)).err then
  -- A node at its maxmemory refuses SET.
  redis.call('DEL', KEYS[1])
end
return 1
