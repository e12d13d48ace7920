-- Scripts that must know whether the server has evicted keys include this file (R9). An eviction may
-- have deleted a lock, so it counts like a restart. The server counts evictions in evicted_keys. It
-- evicts only between commands, so that count cannot change while a script runs. eviction-count.lua
-- reads the count, and must come before this file.
--
-- A volatile-* policy spares the library's records, which never expire. An allkeys-* policy may delete any
-- of them, and leave the others. So after an eviction no script may take a missing record as proof of
-- anything that it would not conclude after a flush.
--
-- The eviction record is a string key. It holds evicted_keys as it was when the epoch was written,
-- followed by '|counters' if the counters had the start of the quarantine then, and by '|evicted' if an
-- eviction caused that epoch. Format 2 lacks '|counters', and format 1 has no record. A server that has
-- no eviction policy and has never evicted needs none either.
--
-- Scripts get the eviction state as an argument. It is what the client knows about the server:
--   ''     the server has no eviction policy
--   'may'  the server has an eviction policy
--   'has'  the server has a policy and has evicted keys; only clients without the guard, or with a
--          witness, say this

-- evicts_records returns true if the server's policy also evicts keys that never expire.
local function evicts_records(eviction)
  return eviction ~= '' and string.find(read_info('memory'), '\nmaxmemory_policy:allkeys-', 1, true) ~= nil
end

-- may_have_evicted_epoch returns true if a missing epoch does not show that the server is new.
local function may_have_evicted_epoch(eviction)
  return evicts_records(eviction) and evicted_keys() ~= '0'
end

-- may_have_evicted returns true if the server may have evicted a key from its present data. The count alone
-- cannot tell, because a restart resets it and a witness hides it.
local function may_have_evicted(eviction)
  return eviction ~= '' or evicted_keys() ~= '0' or redis.call('EXISTS', namespace .. '${evictions_key}') == 1
end

-- evicted_ever returns true if a server that may have an eviction policy has used it. This rule applies
-- without the guard, where no quarantine would let the node vote again.
local function evicted_ever(eviction)
  if eviction == 'has' then
    return true
  elseif evicted_keys() == '0' then
    return false
  end
  -- The client does not know the policy of each master in a Cluster.
  local memory = read_info('memory')
  return not string.find(memory, '\nmaxmemory:0%s') and not string.find(memory, '\nmaxmemory_policy:noeviction')
end
