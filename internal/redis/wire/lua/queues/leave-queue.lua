-- This script removes a waiter from the queue of a lock, and releases the key if it was handed off to
-- that waiter. A waiter that has taken the lock keeps it, because this request may arrive late, after
-- an extension.
--
-- If the key is held, its holder is told who waits next. If the key is free, a writer at the front of
-- the queue is woken, because the leaving waiter may be the only one that knew. Readers are woken only
-- when a writer leaves, or each of many readers would wake all the others.
--
-- KEYS[1]     the key of the lock
-- KEYS[2]     the queue
-- ARGV[1]     the queue entry of the waiter, "TTL|value"
-- ARGV[2]     '1' if the waiter has taken the lock, else ''
-- Result      1 if the waiter was in the queue, else 0

local key = KEYS[1]
local queue = KEYS[2]
local own_entry = ARGV[1]
local value = value_of(own_entry)
local was_queued = remove_entry(queue, own_entry)
local holder = redis.pcall('GET', key)
if type(holder) == 'table' then
  -- A table is an error, which means that the key has another type.
  return was_queued and 1 or 0
end
if holder == value and ARGV[2] ~= '1' then
  redis.call('DEL', key)
  unlist_long_lock(key, value)
  holder = false
end
purge_lapsed(queue)
local next_entry = successor(queue, 0)
if not holder and next_entry ~= '' or (not holder or holder == readers_marker) and next_entry == '' and not is_reader(value) then
  wake_waiters(key)
elseif holder and holder ~= readers_marker and next_entry ~= '' then
  publish(holder, 'waits', key, cut_value(holder), '0', next_entry)
end
return was_queued and 1 or 0
