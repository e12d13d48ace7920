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

local family = KEYS[1]
local queue = KEYS[2]
local free, left = free_slots(queue, family, tonumber(ARGV[1]), tonumber(ARGV[2]))

-- has_spare_slots returns true if nobody waits, or if more slots are free than the waiters need.
local function has_spare_slots()
  local needed = 0
  for other in entries(queue) do
    needed = needed + (set_size(other) or 1)
    if needed >= #free then
      return false
    end
  end
  return true
end

purge_lapsed(queue)
return {left, free, has_spare_slots() and 1 or 0}
