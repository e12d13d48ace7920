-- This script lists the free slots of a semaphore (R15).
--
-- KEYS[1]     the family of the slots
-- KEYS[2]     the queue
-- ARGV[1]     the number of slots
-- ARGV[2]     the first slot to list; see read_from in vacancies.lua
-- Result      {left, free, spare}:
--             left: the ms until a slot may expire, or -1
--             free: the list of free slots
--             spare: 1 if nobody waits, or if more slots are free than the waiters need, else 0

return list_slots(KEYS[2], KEYS[1], tonumber(ARGV[1]), tonumber(ARGV[2]))
