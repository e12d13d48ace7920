-- This script lists the free slots of a semaphore. With a ticket it also adds a waiter to the queue,
-- or refreshes its entry (R14, R15).
--
-- KEYS[1]     the family of the slots
-- KEYS[2]     the queue
-- ARGV[1]     the queue entry of the waiter, "TTL|value"
-- ARGV[2]     the waiter's ticket, or '0' only to read
-- ARGV[3]     the lifetime of the entry in ms
-- ARGV[4]     the number of slots
-- ARGV[5]     the first slot to list; see read_from in vacancies.lua
-- Result      {left, free, now, first}:
--             left: the ms until a slot may expire, or -1
--             free: the list of free slots
--             now: the time in µs
--             first: 1 if the waiter is first in the queue, or the first that can use a free slot,
--               else 0. Without a ticket: 1 if nobody waits, or if more slots are free than the
--               waiters need

local family = KEYS[1]
local queue = KEYS[2]
local entry = ARGV[1]
local ticket = ARGV[2]
local free, left = free_slots(queue, family, tonumber(ARGV[4]), tonumber(ARGV[5]))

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
local first
if ticket == '0' then
  first = has_spare_slots()
else
  put_entry(queue, entry, ticket, ARGV[3])
  first = first_entry_for(queue, 0) == entry or first_entry_for(queue, free[1] or 0) == entry
end
return {left, free, string.format('%.0f', now_micros()), first and 1 or 0}
