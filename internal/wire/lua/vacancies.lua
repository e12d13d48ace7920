-- Included in the scripts that look for the free slots of a semaphore. (R15)
-- Up to 100 slots are read one by one. A larger semaphore has a sorted set of vacancies:
--   "7"        a slot that was free, with its number as the score. Releases add these
--   "swept k"  when the last sweep of k slots was, in ms and with a minus sign
--   "more k"   that sweep had found enough before the last slot. The score is -1
-- The set is only a hint: each slot in it is checked before it is reported.
local most_read = 100 -- MaxSlots in slots.go
local most_listed = 128 -- MaxFree in slots.go

local function slot_keys(family, from, to)
  local keys = {}
  for slot = from, to - 1 do
    keys[#keys + 1] = family .. ':' .. slot
  end
  return keys
end

-- read_slots returns the free slots of a small semaphore, and the least PTTL of the others.
local function read_slots(family, slots)
  local free, soonest = {}, -1
  for i, key in ipairs(slot_keys(family, 0, slots)) do
    local left = redis.call('PTTL', key)
    if left == -2 then
      free[#free + 1] = i - 1
    elseif left >= 0 and (soonest < 0 or left < soonest) then
      soonest = left
    end
  end
  return free, soonest
end

-- read_vacancies returns the lowest vacancies that are still free, and removes those that are not.
local function read_vacancies(vacancies, family, slots)
  local free, from = {}, 0
  while #free < most_listed do
    local page = redis.call('ZRANGEBYSCORE', vacancies, from, slots - 1, 'LIMIT', 0, most_listed - #free)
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

-- add_vacancies reads some slots, and returns how many of them are free. Mostly all or none are,
-- and one call shows that.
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
      table.insert(members, slot) -- the score
      table.insert(members, slot)
    end
  end
  redis.call('ZADD', vacancies, unpack(members))
  return #keys - held
end

-- sweep finds the slots that have expired or that older clients have released. It starts at the
-- lowest, so that all nodes list the same. The more held slots it has passed, the more free ones
-- it collects, so that the cost for each free one does not grow with the number of slots.
local function sweep(vacancies, family, slots)
  redis.call('ZADD', vacancies, string.format('%.0f', -millis()), 'swept ' .. slots)
  local found = 0
  for from = 0, slots - 1, 100 do
    if found >= math.max(most_listed, from / 4) then
      redis.call('ZADD', vacancies, -1, 'more ' .. slots)
      return
    end
    found = found + add_vacancies(vacancies, family, from, math.min(from + 100, slots))
  end
  redis.call('ZREM', vacancies, 'more ' .. slots)
end

-- read_from returns the free slots from one on, without the list. Clients ask for that if the lists of
-- the nodes have too little in common.
local function read_from(family, first, slots)
  local free = {}
  for slot = first, slots - 1 do
    if #free == most_listed then
      break
    elseif redis.call('EXISTS', family .. ':' .. slot) == 0 then
      table.insert(free, slot)
    end
  end
  return free
end

-- free_slots returns free slots in rising order, and the time in ms until another may expire
-- (-1 for never). All clients together cause at most one whole sweep in 400 ms.
--
-- A sweep is due after that time even if the list is long. Otherwise nodes that swept at different
-- moments would keep lists without a common slot, and no slot would be free on a majority.
local function free_slots(queue, family, slots, first)
  if slots <= most_read then
    return read_slots(family, slots)
  end
  local sweep_every = 400
  if first > 0 then
    return read_from(family, first, slots), sweep_every
  end
  local vacancies = vacancies_of(queue)
  local since_sweep = millis() + (redis.call('ZSCORE', vacancies, 'swept ' .. slots) or 0)
  local due = since_sweep >= sweep_every or since_sweep < 0 -- The clock may have been set back.
  local free = not due and read_vacancies(vacancies, family, slots)
  -- One call may want as many permits as a small semaphore has.
  if due or #free < most_read and has(vacancies, 'more ' .. slots) then
    sweep(vacancies, family, slots)
    free = read_vacancies(vacancies, family, slots)
  end
  redis.call('PEXPIRE', vacancies, 5000)
  return free, sweep_every
end
