-- Look which slots of a semaphore are free. With a ticket, also enter its queue, or stay in it.
-- (R14, R15)
-- KEYS[1]  the family of the slots   KEYS[2]  queue
-- ARGV[1]  "TTL|value" of the waiter   ARGV[2]  its ticket, or '0' only to look
-- ARGV[3]  how long the waiter stays in the queue unless it enters again, in ms
-- ARGV[4]  the number of slots   ARGV[5]  the first slot to list, see FirstSlot in node.go
-- Reply    {left, free, now, first}:
--          left   the ms until a slot may expire, or -1
--          free   a list of free slots
--          now    the time in µs
--          first  1 if the waiter is the first in the queue, or the first that can use a free
--                 slot, else 0. If it only looks: 1 if nobody waits, or if more is free than
--                 they need
local family, queue, place, ticket = KEYS[1], KEYS[2], ARGV[1], ARGV[2]
local free, left = free_slots(queue, family, tonumber(ARGV[4]), tonumber(ARGV[5]))

local function any_spare()
  local needed = 0
  for other in places(queue) do
    needed = needed + (set_size(other) or 1)
    if needed >= #free then
      return false
    end
  end
  return true
end

purge(queue)
local first
if ticket == '0' then
  first = any_spare()
else
  stand(queue, place, ticket, ARGV[3])
  first = first_for(queue, 0) == place or first_for(queue, free[1] or 0) == place
end
return {left, free, string.format('%.0f', micros()), first and 1 or 0}
