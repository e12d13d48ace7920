-- This file lists the placeholders of MinHolds (R11). It must follow long-locks.lua.
--
-- A placeholder that outlasts a quarantine is listed, so that a restarted node can get a copy. The list has the format
-- of the list of long locks, but is a separate key and has no notes. A node does not vote
-- until it has the long locks, and a MinHold must not have that effect.

-- has_placeholders returns true if the list exists, and the user may read it.
local function has_placeholders()
  return redis.pcall('PTTL', placeholders_key) == -1
end

local has_purged_placeholders = false

-- list_placeholder lists a placeholder that expires in ttl ms. An existing entry stays as it is, because each copy
-- would otherwise add its own latency to the MinHold.
local function list_placeholder(key, value, ttl)
  if not has_purged_placeholders then
    has_purged_placeholders = true
    -- Short-lived clients exit before their first periodic check, which also purges the list.
    purge_expired(placeholders_key, 1000)
  end
  redis.call('ZADD', placeholders_key, 'NX', string.format('%.0f', read_clock_ms() + ttl), list_entry(key, value))
end
