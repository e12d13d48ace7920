-- Scripts that look for the free slots of a semaphore include this file (R15). Up to 100 slots are
-- read one by one. A larger semaphore has a sorted set of vacancies, with three kinds of members:
--   "7"        a slot that was free, with its number as the score; releases add these
--   "swept k"  the negated time in ms of the last sweep over k slots, as the score
--   "more k"   present, with the score -1, if that sweep stopped before the last slot
--
-- The set is only a hint: each slot in it is checked before it is reported as free.

-- max_slots_read equals MaxSlotsReadDirectly in package protocol.
local max_slots_read = 100
-- max_slots_listed equals MaxFreeSlotsListed in package protocol.
local max_slots_listed = 128

local function slot_keys(family, from, to)
  local keys = {}
  for slot = from, to - 1 do
    keys[#keys + 1] = family .. ':' .. slot
  end
  return keys
end

-- read_slots returns the free slots of a small semaphore, and the lowest PTTL of the other slots.
local function read_slots(family, slots)
  local free, next_expiry = {}, -1
  for i, key in ipairs(slot_keys(family, 0, slots)) do
    local left = redis.call('PTTL', key)
    if left == -2 then
      free[#free + 1] = i - 1
    elseif left >= 0 and (next_expiry < 0 or left < next_expiry) then
      next_expiry = left
    end
  end
  return free, next_expiry
end

-- read_vacancies returns the lowest vacancies that are still free, and removes those that are taken.
local function read_vacancies(vacancies, family, slots)
  local free, from = {}, 0
  while #free < max_slots_listed do
    local page = redis.call('ZRANGEBYSCORE', vacancies, from, slots - 1, 'LIMIT', 0, max_slots_listed - #free)
    if #page == 0 then
      break
    end
    for _, slot in ipairs(page) do
      if redis.call('EXISTS', family .. ':' .. slot) == 0 then
        free[#free + 1] = tonumber(slot)
      else
        redis.call('ZREM', vacancies, slot)
      end
    end
    from = tonumber(page[#page]) + 1
  end
  return free
end

-- add_vacancies adds the free slots in a range to the vacancies, and returns their number. Usually all
-- or none are free, and one command shows that.
local function add_vacancies(vacancies, family, from, to)
  local keys = slot_keys(family, from, to)
  local held = redis.call('EXISTS', unpack(keys))
  if held == #keys then
    return 0
  end
  local members = {}
  for i, key in ipairs(keys) do
    if held == 0 or redis.call('EXISTS', key) == 0 then
      local slot = from + i - 1
      -- The number of the slot is both the score and the member.
      table.insert(members, slot)
      table.insert(members, slot)
    end
  end
  redis.call('ZADD', vacancies, unpack(members))
  return #keys - held
end

-- sweep finds the slots that have expired, or that were deleted by hand. It starts at slot 0,
-- so that all nodes list the same slots. The more held slots it has passed, the more free ones it
-- collects, so that the cost per free slot does not grow with the size of the semaphore.
local function sweep(vacancies, family, slots)
  redis.call('ZADD', vacancies, string.format('%.0f', -now_millis()), 'swept ' .. slots)
  local found = 0
  for from = 0, slots - 1, 100 do
    if found >= math.max(max_slots_listed, from / 4) then
      redis.call('ZADD', vacancies, -1, 'more ' .. slots)
      return
    end
    found = found + add_vacancies(vacancies, family, from, math.min(from + 100, slots))
  end
  redis.call('ZREM', vacancies, 'more ' .. slots)
end

-- read_from returns the free slots from the slot first on, without using the vacancies. Clients ask
-- for that if the vacancies of the nodes have too few slots in common.
local function read_from(family, first, slots)
  local free = {}
  for slot = first, slots - 1 do
    if #free == max_slots_listed then
      break
    elseif redis.call('EXISTS', family .. ':' .. slot) == 0 then
      table.insert(free, slot)
    end
  end
  return free
end

-- free_slots returns free slots in rising order, and the time in ms until another may expire, or -1
-- for never. All clients together cause at most one whole sweep in 400 ms.
--
-- A sweep is due after that time even if many vacancies are known. Otherwise nodes that swept at
-- different moments could keep lists without a common slot, and no slot would be free on a majority.
local function free_slots(queue, family, slots, first)
  if slots <= max_slots_read then
    return read_slots(family, slots)
  end
  local sweep_every = 400
  if first > 0 then
    return read_from(family, first, slots), sweep_every
  end
  local vacancies = vacancies_key(queue)
  local since_sweep = now_millis() + (redis.call('ZSCORE', vacancies, 'swept ' .. slots) or 0)
  -- The clock may have been set back.
  local due = since_sweep >= sweep_every or since_sweep < 0
  local free = not due and read_vacancies(vacancies, family, slots)
  -- One caller may want as many permits as a small semaphore has, so fewer vacancies than that cause
  -- another sweep.
  if due or #free < max_slots_read and in_queue(vacancies, 'more ' .. slots) then
    sweep(vacancies, family, slots)
    free = read_vacancies(vacancies, family, slots)
  end
  redis.call('PEXPIRE', vacancies, 5000)
  return free, sweep_every
end
