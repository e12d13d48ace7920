-- Keep the places of an agent in a queue, and return what is free and who else waits. A node
-- that may not vote only removes places. (R13, R14)
-- KEYS[1]  the lock's key, or the family of the slots   KEYS[2]  queue
-- KEYS[3]  epoch                                        KEYS[4]  counters
-- ARGV[1]  the name of the Locker, or '' only to remove places
-- ARGV[2]  the number of slots, or 0 for a name
-- ARGV[3]  the guess for guard, or '' without it        ARGV[4]  N
-- ARGV[5]  eviction, see evictions.lua                  ARGV[6]  the counter, or '' without fencing
-- ARGV[7]  '1' to tell other waiters what is free for them, else ''
-- ARGV[8]  the first slot to list, see FirstSlot in node.go
-- ARGV[9…] for each place: "TTL|value", its ticket, and the ms until it lapses, or 0 to remove it
-- Reply    the reply of guard, or {now, counter, left, holder, free, others, handed}:
--          now      the time in µs
--          counter  of a semaphore: no permit here has had a higher token
--          left     the ms until the key or a slot may expire; negative if none will
--          holder   of a name: the value of its key, or ''
--          free     a list of free slots; a name is slot 0
--          others   a list with the first places of others, each followed by its ticket
--          handed   a list of keys, each followed by its value, that were handed to one of
--                   the places. It is empty for more than 100 slots
local key, queue, locker, slots = KEYS[1], KEYS[2], ARGV[1], tonumber(ARGV[2])
local no, floor = guard(KEYS[3], ARGV[3], ARGV[4], 0, ARGV[5])
local holder = slots == 0 and redis.call('GET', key) or ''

-- in_parts runs a command on the queue with a list of any length: unpack takes only some
-- thousand. It returns the first error.
local function in_parts(command, list)
  for from = 1, #list, 1000 do
    local reply = redis.pcall(command, queue, unpack(list, from, math.min(from + 999, #list)))
    if type(reply) == 'table' then
      return reply
    end
  end
end

-- keep_places adds the agent and these members, each after its score. It returns an error or nil.
-- Without members it changes nothing, but fails too if the node is at its maxmemory: such a node
-- grants nothing, and must not poll as if it did.
local function keep_places(members, agent, longest)
  if #members == 0 then
    return in_parts('ZADD', {'XX', 0, ''})
  end
  table.insert(members, lapse_in(longest))
  table.insert(members, agent)
  local failure = in_parts('ZADD', members)
  if not failure then
    keep_queue(queue)
  end
  return failure
end

-- update_places keeps and removes the agent's places, and returns an error or nil. It keeps
-- before it removes, since a node at its maxmemory refuses only the first write of a script.
local function update_places()
  local kept, removed, longest = {}, {}, 0
  for i = 9, #ARGV, 3 do
    local place, ticket, live = ARGV[i], ARGV[i + 1], tonumber(ARGV[i + 2])
    if live == 0 or no then
      table.insert(removed, place)
      table.insert(removed, '!' .. place)
    else
      table.insert(kept, ticket)
      table.insert(kept, place)
      table.insert(kept, lapse_in(live))
      table.insert(kept, '!' .. place)
      longest = math.max(longest, live)
    end
  end
  local agent = '@' .. locker .. '#' .. slots
  if #kept == 0 then
    table.insert(removed, agent)
  end
  local failure = keep_places(kept, agent, longest)
  return in_parts('ZREM', removed) or failure
end

-- look_at_name lists the first other place, and the first that is not a reader's: nothing else
-- decides whose turn it is.
local function look_at_name(own, has_removed)
  local others, first = {}, nil
  for place in places(queue) do
    first = first or place
    local reads = shared(value_of(place))
    if not own[place] and (#others == 0 or not reads) then
      table.insert(others, place)
      table.insert(others, string.format('%.0f', ticket_of(queue, place)))
      if not reads then
        break
      end
    end
  end
  local left = redis.call('PTTL', key)
  local is_free = left == -2
  if not is_free and holder ~= marker then
    if first and own[first] or has_removed then -- Otherwise the holder has heard of the first from that one's agent.
      tell(holder, 'waits', key, holder, '0', first and can_be_handed(first) and first or '')
    end
  elseif ARGV[7] ~= '' then
    wake_in(queue, key, 0, holder == marker, own)
  end
  if is_free then
    return {0}, -1, others
  end
  return {}, left, others
end

-- offer_slots tells the first waiters one free slot each. A set takes several, and those behind
-- it get none until it has enough. A Locker gets at most four offers, and then polls by itself.
local function offer_slots(own, free)
  local next_free, offers = 1, {}
  for place in places(queue) do
    local slot = free[next_free]
    if not slot then
      return
    end
    if can_use(place, slot) then
      next_free = next_free + (set_size(place) or 1)
      local locker = locker_of(value_of(place))
      if not own[place] and offers[locker] ~= 4 then
        offers[locker] = (offers[locker] or 0) + 1
        tell_free(place, key .. ':' .. slot)
      end
    end
  end
end

-- look_at_slots lists enough other places for the free slots, and 32 more as successors.
local function look_at_slots(own)
  local free, left = free_slots(queue, key, slots, tonumber(ARGV[8]))
  local others = {}
  for place in places(queue) do
    if #others / 2 >= #free + 32 then
      break
    end
    if not own[place] and can_use(place, free[1] or 0) then
      table.insert(others, place)
      table.insert(others, string.format('%.0f', ticket_of(queue, place)))
    end
  end
  if ARGV[7] ~= '' then
    offer_slots(own, free)
  end
  return free, left, others
end

-- handed_to finds the hand-overs whose messages may have been lost.
local function handed_to(own)
  local handed, stems = {}, {}
  if slots > most_read or next(own) == nil then
    return handed
  end
  for place in pairs(own) do
    stems[stem_of(value_of(place))] = true
  end
  for _, each in ipairs(slots == 0 and {key} or slot_keys(key, 0, slots)) do
    local value = slots == 0 and holder or redis.pcall('GET', each)
    if type(value) == 'string' and stems[stem_of(value)] then
      table.insert(handed, each)
      table.insert(handed, value)
    end
  end
  return handed
end

-- removes_any returns true if a place that is to be removed is still in the queue.
local function removes_any()
  for i = 9, #ARGV, 3 do
    if ARGV[i + 2] == '0' and has(queue, ARGV[i]) then
      return true
    end
  end
  return false
end

local has_removed = slots == 0 and removes_any()
local failure = update_places()
if no or failure then
  return no or failure
end
purge(queue)
local own = {}
for i = 9, #ARGV, 3 do
  own[ARGV[i]] = true
end
local free, left, others = (slots == 0 and look_at_name or look_at_slots)(own, has_removed)
local counter = 0
if slots > 0 and ARGV[6] ~= '' then
  counter = math.max(floor, tonumber(redis.call('ZSCORE', KEYS[4], ARGV[6]) or 0))
end
return {string.format('%.0f', micros()), string.format('%.0f', counter), left, holder, free, others, handed_to(own)}
