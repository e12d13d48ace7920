-- Included in the scripts that use the queue of a key or of a semaphore. (R13, R14)
-- A queue is a sorted set with these members:
--   "TTL|value"   a place, with its ticket as the score. See Place in place.go
--   "!TTL|value"  when that place lapses, in ms and with a minus sign
--   "@Locker#k"   when the last place of an agent lapses, in the same form. k is the number
--                 of slots, and 0 for a name. Older clients have no agents
-- A Locker with waiters listens on a channel of its name.

-- places goes through a queue. The pages grow, since the first place is mostly enough. They have no
-- tickets, which cost more than the places. A queue that the user may not read seems empty.
local function places(queue)
  local page, skipped, i = {}, 0, 0
  return function()
    if i == #page then
      skipped = skipped + i
      page = redis.pcall('ZRANGEBYSCORE', queue, 0, '+inf', 'LIMIT', skipped, math.max(8, 4 * #page))
      i = 0
    end
    i = i + 1
    return page[i]
  end
end

local function ticket_of(queue, place)
  return tonumber(redis.call('ZSCORE', queue, place))
end

local function value_of(place)
  return string.match(place, '|(.*)$') or ''
end

local function locker_of(value)
  return string.sub(value, 1, 11)
end

-- stem_of returns the part of a value that a hand-over keeps. See Stem in place.go.
local function stem_of(value)
  return string.sub(value, 1, 30)
end

-- slots_of returns the number of slots of the semaphore that a place waits for, or nil.
local function slots_of(place)
  return tonumber(string.match(place, '^[^:#]*#(%d+)') or '')
end

-- can_use returns true if the waiter can use this slot. Older clients do not always say how many
-- slots they have, but it is never more than 100. A name is slot 0.
local function can_use(place, slot)
  return (slots_of(place) or 100) > slot
end

-- set_size returns how many slots a set needs here, or nil if the place is not that of a set.
local function set_size(place)
  return tonumber(string.match(place, '^[^:*]*%*(%d+)') or '')
end

local function agent_of(place)
  return '@' .. locker_of(value_of(place)) .. '#' .. (slots_of(place) or 0)
end

-- lapse_in returns the score of a member that lapses after so many ms.
local function lapse_in(live)
  return string.format('%.0f', -millis() - live)
end

-- has returns true if a place or an agent is in a queue.
local function has(queue, member)
  return type(redis.pcall('ZSCORE', queue, member)) == 'string'
end

local function remove(queue, place)
  return redis.call('ZREM', queue, place, '!' .. place) > 0
end

-- purge removes what has lapsed. Every script does that before it reads a queue.
local function purge(queue)
  if not redis.pcall('ZRANGEBYSCORE', queue, '-inf', '+inf', 'LIMIT', 0, 1)[1] then
    return -- A user who only takes plain locks may read neither queues nor the time.
  end
  repeat
    local lapsed = redis.call('ZRANGEBYSCORE', queue, lapse_in(0), '(0', 'LIMIT', 0, 256)
    for _, member in ipairs(lapsed) do
      redis.call('ZREM', queue, member, string.sub(member, 2))
    end
  until #lapsed < 256
end

-- keep_queue lets a queue live longer than any place in it.
local function keep_queue(queue)
  redis.call('PEXPIRE', queue, 5000)
end

-- stand puts a place into the queue, or keeps it there.
local function stand(queue, place, ticket, live)
  redis.call('ZADD', queue, ticket, place, lapse_in(live), '!' .. place)
  keep_queue(queue)
end

-- first_for returns the first place that can use a slot.
local function first_for(queue, slot)
  for place in places(queue) do
    if can_use(place, slot) then
      return place
    end
  end
end

-- can_be_handed returns false for readers and sets. They are told that a key is free, and take it
-- themselves.
local function can_be_handed(place)
  return not shared(value_of(place)) and not set_size(place)
end

-- successor returns the first place for a slot if it can be handed the key, else ''.
local function successor(queue, slot)
  local first = first_for(queue, slot)
  return first and can_be_handed(first) and first or ''
end

-- tell sends a message to the Locker of a value. It returns false if nobody listens there.
-- See Message in listen.go for the parts. Each part has its length before it.
local function tell(value, ...)
  local parts = {string.format('%.0f', micros()), ...}
  for i, part in ipairs(parts) do
    parts[i] = #part .. ':' .. part
  end
  local heard = redis.pcall('PUBLISH', '${channel_prefix}' .. locker_of(value), table.concat(parts))
  return type(heard) == 'number' and heard > 0
end

local function tell_free(place, key)
  local value = value_of(place)
  return tell(value, 'free', key, value, '0', place)
end

-- wake_in tells the first waiter that the key is free: the first writer or set, or all readers
-- before it. An agent is told once for all its readers. Places whose Locker does not listen are
-- removed. only_readers is for a key that readers have. informed, if given, is a set of places
-- that need no message.
local function wake_in(queue, key, slot, only_readers, informed)
  local agents_told, deaf = {}, {}
  for place in places(queue) do
    local reads = shared(value_of(place))
    if only_readers and not reads then
      break
    end
    local agent = agent_of(place)
    if can_use(place, slot) and not agents_told[agent] then
      local knows = informed and informed[place] or tell_free(place, key)
      if not knows then
        deaf[#deaf + 1] = place
      elseif not reads then
        break
      else
        only_readers = true
        agents_told[agent] = has(queue, agent)
      end
    end
  end
  for _, place in ipairs(deaf) do
    remove(queue, place)
  end
end

-- wake tells those who wait for a key that it has come free.
local function wake(key)
  local queue, slots_queue, slot = queue_of(key)
  purge(queue)
  wake_in(queue, key, 0)
  if not slots_queue then
    return
  end
  local vacancies = vacancies_of(slots_queue)
  if redis.pcall('EXISTS', vacancies) == 1 then
    redis.pcall('ZADD', vacancies, slot, slot)
  end
  purge(slots_queue)
  wake_in(slots_queue, key, slot)
end

-- try_overtakes returns true if a try may still overtake this place. It overtakes a set for 2 s,
-- since the set may be waiting for another name.
local function try_overtakes(queue, place, standing)
  return standing == 'try' and set_size(place) ~= nil and micros() - ticket_of(queue, place) <= 2000000
end

-- overdue returns true if the first waiter for a slot has waited for more than 50 ms, so that a
-- newcomer must not overtake it. That waiter is told that the key is free, which also shows that
-- it listens.
local function overdue(queue, key, slot, standing)
  purge(queue)
  local first = first_for(queue, slot)
  if not first or try_overtakes(queue, first, standing) then
    return false
  end
  return micros() - ticket_of(queue, first) > 50000 and tell_free(first, key)
end

-- promised returns true if a key is free, but is left to a waiter. (R14)
local function promised(key, standing)
  if redis.call('EXISTS', key) == 1 then
    return false
  end
  local queue, slots_queue, slot = queue_of(key)
  return overdue(queue, key, 0, standing) or slots_queue and overdue(slots_queue, key, slot, standing)
end

-- share lets a reader join the readers of a key, unless a writer has the key. A writer that
-- is first in the queue keeps it out too, unless it is the reader's turn. share returns the
-- value that is in the way, or nil; whether there were other readers; and whether any reader
-- with this standing may join now.
local function share(key, value, ttl, standing)
  local holder = redis.pcall('GET', key)
  local others = holder == marker
  local open = not holder or others
  if open and standing ~= 'turn' then
    local queue = queue_of(key)
    purge(queue)
    local first = first_for(queue, 0)
    open = not first or shared(value_of(first)) or try_overtakes(queue, first, standing)
  end
  if open or others and left_of(key, value, holder) then
    join(key, value, ttl, holder)
    holder = nil
  end
  return holder, others, open
end

-- part removes readers. When the last one goes, the key is free. It returns for each value
-- 1 if it had a share, else 0.
local function part(key, values, holder)
  local replies, readers, any = {}, readers_of(key), false
  -- Usually no reader has expired. Who is still in the set then has a share.
  local dead = holder == marker and redis.call('ZRANGEBYSCORE', readers, 0, string.format('%.0f', millis()), 'LIMIT', 0, 1)[1]
  for i, value in ipairs(values) do
    local lives = holder == marker and (not dead or left_of(key, value, holder))
    replies[i] = lives and redis.call('ZREM', readers, value) > 0 and 1 or 0
    any = any or replies[i] == 1
  end
  if any and not mark(key) then
    wake(key)
  end
  return replies
end

-- swap replaces a reader by another, for ttl ms. It returns nil if there is none.
local function swap(key, value, other, ttl)
  local left = left_of(key, value)
  if left then
    join(key, other, ttl, marker)
    redis.call('ZREM', readers_of(key), value)
    mark(key)
  end
  return left
end
