-- This file tells a client that is not in the queue which slots of a semaphore it could take (R15). It must follow
-- vacancies.lua.

-- has_spare_slots returns true if nobody waits, or if the waiters need fewer slots than are free.
local function has_spare_slots(queue, free_count)
  local needed = 0
  for entry in entries(queue) do
    needed = needed + (set_size(entry) or 1)
    if needed >= free_count then
      return false
    end
  end
  return true
end

-- list_slots returns the result of list-free-slots.lua.
local function list_slots(queue, family, slots, first)
  local free, left = free_slots(queue, family, slots, first)
  purge_lapsed(queue)
  return {left, free, has_spare_slots(queue, #free) and 1 or 0}
end

local refusals_by_queue = {}

-- add_listing appends the listing of a semaphore to the refusal of one of its slots. Only the first few refusals of a batch
-- get one, because the listings for a burst of calls would overload the node. An error, such as a missing permission,
-- also omits it. The client then asks for the listing separately, or joins the queue.
local function add_listing(refusal, key, slots)
  local _, queue = queue_key(key)
  refusals_by_queue[queue] = (refusals_by_queue[queue] or 0) + 1
  if refusals_by_queue[queue] <= 8 then
    local succeeded, listing = pcall(list_slots, queue, string.match(key, '^(.*):'), tonumber(slots), 0)
    refusal[#refusal + 1] = succeeded and listing or nil
  end
  return refusal
end
