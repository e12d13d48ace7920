-- This script removes a waiter from the queue of a semaphore. If a slot is free, the next waiter is
-- woken, because the leaving waiter may have been offered that slot and have taken another.
--
-- KEYS[1]     the family of the slots
-- KEYS[2]     the queue
-- ARGV[1]     the queue entry of the waiter, "TTL|value"
-- ARGV[2]     the number of slots
-- Result      1 if the waiter was in the queue, else 0

local family, queue = KEYS[1], KEYS[2]
local was_queued = remove_entry(queue, ARGV[1])
purge_lapsed(queue)
local slot = free_slots(queue, family, tonumber(ARGV[2]), 0)[1]
if slot then
  wake_first(queue, family .. ':' .. slot, slot)
end
return was_queued and 1 or 0
