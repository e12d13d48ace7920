-- Scripts that read or write the list of long locks include this file (R19).
--
-- The list is a sorted set. It has an entry for each value that was set or extended for longer than the
-- MaxTTL, with the expiry of that value in ms as the score. A score never falls, so a client that reads
-- the list by score misses no entry that is renewed meanwhile. The list itself has no expiry, so that it
-- cannot be evicted.

local long_locks_key = namespace .. '${long_locks_key}'

-- list_entry returns the entry for a value in a key. It begins with the key's length, because both may
-- contain any character.
local function list_entry(key, value)
  return #key .. ':' .. key .. value
end
