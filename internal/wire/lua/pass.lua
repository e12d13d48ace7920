-- Release a key, and hand it over to a waiter. That happens only if this node may vote, and if
-- the waiter's Locker still has a place in the queue and listens. (R9, R10, R13) If the key is
-- free, because the holder did not have this node, the waiter gets it too.
-- KEYS[1]  the lock's key   KEYS[2]  queue
-- KEYS[3]  epoch            KEYS[4]  counters
-- ARGV[1]  the holder's value   ARGV[2]  the waiter's place, or '' for the first in the queue
-- ARGV[3]  the guess for guard, or '' without it      ARGV[4]  N
-- ARGV[5]  the name's counter, or '' without fencing  ARGV[6]  proposal in µs
-- ARGV[7]  eviction, see evictions.lua
-- ARGV[8]  the suffix of the new value, or '' for the value of the place
-- ARGV[9]  the number of slots if the key is a permit, else 0
-- Reply    1 if the key held the holder's value, else 0
local key, queue, suffix, permit = KEYS[1], KEYS[2], ARGV[8], ARGV[9] ~= '0'
local slot = permit and tonumber(string.match(key, '%d+$')) or 0
local holder = redis.call('GET', key)
local mine = holder == ARGV[1]
if holder and not mine then
  redis.pcall('DEL', heir_of(key, ARGV[1]))
  return 0
end

-- new_value returns the value that the key gets, or nil if the waiter is gone. An agent takes the
-- key for any of its waiters. An older client takes only the value of its place, and no permit.
local function new_value(place)
  local value = value_of(place)
  if suffix ~= '' and has(queue, agent_of(place)) then
    return stem_of(value) .. suffix .. (string.match(value, ':.*$') or ''), true
  end
  return not permit and has(queue, place) and value or nil, false
end

-- new_token keeps the proposal for a permit that comes straight from its holder. Hand-overs of
-- other slots raise the same counter in another order on each node, so with raise the nodes would
-- seldom agree. The proposal is above the holder's token, and the agent checks the rest. (R15)
local function new_token(floor)
  if ARGV[5] == '' then
    return 0
  end
  local proposal, highest = tonumber(ARGV[6]), micros() + 60000000
  if permit and mine and floor < proposal and proposal <= highest then
    redis.call('ZADD', KEYS[4], 'GT', ARGV[6], ARGV[5])
    return proposal
  end
  return raise(KEYS[4], ARGV[5], ARGV[6], floor, highest)
end

-- around finds two things for the agent of a place. The first is the place that the agent will serve:
-- its first that can be handed a key, or nil. The second is the ticket of the first waiter of any other
-- Locker, or 0. The search for its place ends 32 places behind that rival, to bound the cost.
local function around(named)
  local locker, slots = '|' .. locker_of(value_of(named)), slots_of(named)
  local served, rival, behind_rival = nil, 0, 0
  for place in places(queue) do
    local value_start = string.find(place, '|', 1, true)
    if string.find(place, locker, 1, true) ~= value_start then
      if rival == 0 and can_use(place, slot) then
        rival = ticket_of(queue, place)
      end
    elseif not served and can_be_handed(place) and slots_of(place) == slots then
      served = place
    end
    if rival > 0 then
      behind_rival = behind_rival + 1
      if served or behind_rival > 32 then
        break
      end
    end
  end
  return served, rival
end

local function hand_over(place)
  local ttl = string.match(place, '^(%d+)|')
  if not ttl or not can_be_handed(place) or not can_use(place, slot) then
    return false
  end
  local value, to_agent = new_value(place)
  if not value then
    return false
  end
  local no, floor = guard(KEYS[3], ARGV[3], ARGV[4], ttl, ARGV[7])
  if no then
    return false
  end
  local served, rival
  if to_agent then
    served, rival = around(place)
  end
  remove(queue, served or place)
  local following = permit and '' or successor(queue, slot) -- It would be outdated when a permit is released.
  local message = {'granted', key, value, string.format('%.0f', new_token(floor)), following}
  if to_agent then
    table.insert(message, string.format('%.0f', rival))
  end
  if not tell(value, unpack(message)) then
    return false
  end
  redis.call('SET', key, value, 'PX', ttl)
  return true
end

purge(queue)
local handed = hand_over(ARGV[2] ~= '' and ARGV[2] or successor(queue, slot))
if mine and not handed then
  redis.call('DEL', key)
  wake(key)
end
return mine and 1 or 0
