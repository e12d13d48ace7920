-- Leave the queue of a semaphore. If a slot is free, the next waiter is told: the one that
-- leaves may have been told about this slot, and have taken another.
-- KEYS[1]  the family of the slots   KEYS[2]  queue
-- ARGV[1]  "TTL|value" of the waiter   ARGV[2]  the number of slots
-- Reply    1 if it was in the queue, else 0
local family, queue = KEYS[1], KEYS[2]
local was = remove(queue, ARGV[1])
purge(queue)
local slot = free_slots(queue, family, tonumber(ARGV[2]), 0)[1]
if slot then
  wake_in(queue, family .. ':' .. slot, slot)
end
return was and 1 or 0
