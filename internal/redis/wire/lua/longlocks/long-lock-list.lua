-- This file defines the list of long locks and its tombstones (R19).
--
-- The list is a sorted set. It has an entry for each value that was set or extended for longer than the
-- MaxTTL, with the expiry of that value in ms as the score. A score never falls, so a client that reads
-- the list by score misses no entry that is renewed meanwhile. The list itself has no expiry, so that a
-- volatile-* policy cannot evict it.

local long_locks_key = namespace .. '${long_locks_key}'

-- The placeholders of MinHolds have a list of their own in the same format; see placeholders.lua.
local placeholders_key = namespace .. '${placeholders_key}'

-- list_entry returns the entry for a value in a key. It begins with the key's length, because both may
-- contain any character.
local function list_entry(key, value)
  return #key .. ':' .. key .. value
end

-- A tombstone says that a listed value was released. A catch-up that finds one releases the value on the
-- nodes that have missed that, instead of copying it. So only a value that nobody can hold any more may get one.
--
-- The tombstones are a sorted set, with the expiry that each value had as the score. Like the list, the set
-- has no expiry: its eviction would cost the node its vote.
local tombstones_key = namespace .. '${tombstones_key}'

-- A mark at its end tells the tombstone of a ForceUnlock from that of a release. A ForceUnlock may reach
-- only a minority of the nodes, and the holder then keeps its lock.
local released_mark = ''
local forced_mark = '!'

-- tombstone_of returns the tombstone for an entry. It is a hash, so that long names cannot fill the node.
local function tombstone_of(entry)
  return redis.sha1hex(entry)
end

-- remove_entry_of removes a value from a list, and returns true if it was listed. Unless mark is nil, the
-- value then gets a tombstone with that mark, which lasts until the value would have expired. This uses pcall,
-- because some users have no right to the library's keys.
local function remove_entry_of(list_key, key, value, mark)
  local entry = list_entry(key, value)
  local expires_at = redis.pcall('ZSCORE', list_key, entry)
  if not tonumber(expires_at) then
    return false
  end
  redis.pcall('ZREM', list_key, entry)
  if not mark then
    return true
  end
  redis.pcall('ZADD', tombstones_key, expires_at, tombstone_of(entry) .. mark)
  -- If there are too many, the one that expires first is dropped: its value could block a name only briefly.
  local surplus = redis.pcall('ZREVRANGE', tombstones_key, ${max_tombstones}, ${max_tombstones})[1]
  if surplus then
    redis.pcall('ZREM', tombstones_key, surplus)
  end
  return true
end
