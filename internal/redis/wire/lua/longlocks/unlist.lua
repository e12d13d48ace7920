-- This file removes a released value from the list of long locks, and from a barrier (R19).

-- leave_barrier takes a value out of the key's barrier, if there is one. The key comes free with the last.
local function leave_barrier(key, value)
  if redis.pcall('GET', key) ~= barrier then
    return
  end
  redis.call('ZREM', readers_key(key), value)
  if not expire_with_last_reader(key) then
    wake_waiters(key)
  end
end

-- unlist_long_lock removes a value from the list of long locks, if it is there, and leaves a tombstone
-- with the mark; see long-lock-list.lua.
local function unlist_long_lock(key, value, tombstone_mark)
  if remove_entry_of(long_locks_key, key, value, tombstone_mark) then
    leave_barrier(key, value)
  end
end
