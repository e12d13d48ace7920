-- This file derives the key of a lock's queue. Its fixed parts come from package keyspace.

-- queue_key returns the key of the queue for a lock's key, as Queue in package keyspace does. If the
-- key is that of a slot, it also returns the queue of the semaphore and the number of the slot.
local function queue_key(key)
  -- On a node that is a hash slot, every key has a tag.
  if not in_cluster then
    -- A pattern would take quadratic time on a key with many braces that only open.
    local opening = string.find(key, '{', 1, true)
    local closing = opening and string.find(key, '}', opening, true)
    if not closing or closing == opening + 1 then
      return namespace .. '${queue_prefix}{' .. key .. '}'
    end
  end
  -- Without the second colon, the locks "{x}" and "x" would share one queue.
  local lock_queue = namespace .. '${queue_prefix}:' .. key
  if not string.find(key, '${family_suffix}:', 1, true) then
    -- The pattern below is slow, and few keys need it.
    return lock_queue
  end
  local family, slot = string.match(key, '^(.*${family_suffix}):(%d%d?%d?%d?)$')
  if not family or string.find(slot, '^0%d') then
    return lock_queue
  end
  return lock_queue, namespace .. '${queue_prefix}' .. family, tonumber(slot)
end
