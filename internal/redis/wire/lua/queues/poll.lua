-- This script refreshes the queue entries of one Locker, and returns what is free and who else waits.
-- A node that may not vote only removes entries (R13, R14).
-- poll-fast.lua repeats the usual case of a held lock, so a new condition belongs there too.
--
-- KEYS[1]     the key of the lock, or the family of the slots
-- KEYS[2]     the queue
-- KEYS[3…]    the epoch and the counters, with guard or fencing
-- ARGV[1]     the ID of the Locker, or '' only to remove entries
-- ARGV[2]     the number of slots, or 0 for a lock
-- ARGV[3]     the fleet's MaxTTL as the client knows it, or '' without the guard
-- ARGV[4]     the number of nodes
-- ARGV[5]     the eviction state; see evictions.lua
-- ARGV[6]     the number of the key's counter, or '' without fencing
-- ARGV[7]     '1' to tell other waiters what is free for them; 'idle' or 'longidle' to send that message
--               to the sets as well; 'overload:…' to send that text to the other agents as well; else ''
-- ARGV[8]     the first slot to list; see read_from in vacancies.lua
-- ARGV[9…]    for each entry: "TTL|value", its ticket, and its lifetime in ms, or 0 to remove it
-- Result      the abstention that guard returns, or {now, counter, left, holder, free, others,
--               handed}:
--             now: the time in µs
--             counter: for a semaphore, a number that no token of a permit here exceeds
--             left: the ms until the key or a slot may expire; negative if none will
--             holder: for a lock, the value in its key, or ''
--             free: the list of free slots; a free lock is slot 0
--             others: the first entries of other waiters, each followed by its ticket
--             handed: keys that may have been handed off, each followed by its value: the lock if one of
--               the entries has it, or the Locker's permits; of more than 100 slots see handed-off-permits.lua

local key = KEYS[1]
local queue = KEYS[2]
local locker = ARGV[1]
local slots = tonumber(ARGV[2])
local abstention, floor = guard(KEYS[3], ARGV[3], ARGV[4], ARGV[5])
local holder = slots == 0 and cut_value(redis.call('GET', key)) or ''

-- run_in_chunks runs a command on the queue with a list of any length, although unpack takes only a
-- few thousand values. It returns the first error, or nil.
local function run_in_chunks(command, list)
  for from = 1, #list, 1000 do
    local reply = redis.pcall(command, queue, unpack(list, from, math.min(from + 999, #list)))
    if type(reply) == 'table' then
      return reply
    end
  end
end

-- refresh_entries stores the members, each after its score, and the agent. It returns an error or nil.
-- Without members it changes nothing, but still fails if the node is at its maxmemory. Such a node
-- grants nothing, so its reply must not count as a vote.
local function refresh_entries(members, agent, longest_lifetime)
  if #members == 0 then
    return run_in_chunks('ZADD', {'XX', '0', ''})
  end
  table.insert(members, lapse_score(longest_lifetime))
  table.insert(members, agent)
  local failure = run_in_chunks('ZADD', members)
  if not failure then
    prolong_queue(queue)
  end
  return failure
end

-- update_entries refreshes and removes the entries of the request, and returns an error or nil. It
-- refreshes first, because a node at its maxmemory refuses only the first write of a script.
local function update_entries()
  local refreshed = {}
  local removed = {}
  local longest_lifetime = 0
  for i = 9, #ARGV, 3 do
    local entry = ARGV[i]
    local ticket = ARGV[i + 1]
    local lifetime = tonumber(ARGV[i + 2])
    if lifetime == 0 or abstention then
      table.insert(removed, entry)
      table.insert(removed, '!' .. entry)
    else
      table.insert(refreshed, ticket)
      table.insert(refreshed, entry)
      table.insert(refreshed, lapse_score(lifetime))
      table.insert(refreshed, '!' .. entry)
      longest_lifetime = math.max(longest_lifetime, lifetime)
    end
  end
  local agent = agent_of(locker, slots)
  if #refreshed == 0 then
    table.insert(removed, agent)
  end
  local failure = refresh_entries(refreshed, agent, longest_lifetime)
  return run_in_chunks('ZREM', removed) or failure
end

-- list_entry appends an entry and its ticket to a list.
local function list_entry(list, entry)
  table.insert(list, entry)
  table.insert(list, string.format('%.0f', ticket_of(queue, entry)))
end

-- others_at_lock returns the entries of other waiters that affect whose turn it is, and the first entry
-- of all. Those are the first other entry and the first other writer.
local function others_at_lock(own_entries)
  local others, first = {}, nil
  for entry in entries(queue) do
    first = first or entry
    if not own_entries[entry] then
      local is_writer = not is_reader(value_of(entry))
      if is_writer or #others == 0 then
        list_entry(others, entry)
      end
      if is_writer then
        break
      end
    end
  end
  return others, first
end

-- announce_idle tells each other agent with a set in the queue that free_count slots have stayed
-- unused for too long. Otherwise each set would keep them for a reservation of its own, in turn.
-- Watchers are told too, because they may be rejoining the queue just now. The message must
-- precede any offer, because a set that has started an attempt does not give way.
local function announce_idle(own_entries, free_count)
  if ARGV[7] ~= 'idle' and ARGV[7] ~= 'longidle' then
    return
  end
  local agents_notified = {}
  for _, entry in ipairs(redis.call('ZRANGEBYSCORE', queue, '0', '+inf')) do
    if set_size(entry) and not own_entries[entry] and not agents_notified[agent_member(entry)] then
      agents_notified[agent_member(entry)] = true
      publish(value_of(entry), ARGV[7], key, value_of(entry), tostring(free_count), entry)
    end
  end
end

-- announce_overload forwards the notice of an overload to each other agent in the queue. Only agents act on it.
local function announce_overload()
  if string.sub(ARGV[7], 1, 8) ~= 'overload' then
    return
  end
  local agents_seen = {[agent_of(locker, slots)] = true}
  for entry in entries(queue) do
    local agent = agent_member(entry)
    if not agents_seen[agent] and in_queue(queue, agent) then
      publish(value_of(entry), 'overload', key, value_of(entry), '0', ARGV[7])
    end
    agents_seen[agent] = true
  end
end

-- poll_lock returns the free slots of a lock, the time until its key expires, and the entries of other
-- waiters.
local function poll_lock(own_entries, has_removed)
  local left = redis.call('PTTL', key)
  local is_free = left == -2
  local others, first = others_at_lock(own_entries)
  if not is_free and holder ~= readers_marker then
    if first and own_entries[first] or has_removed then
      -- If the first entry is another Locker's and nothing was removed, that Locker's poll has told the
      -- holder.
      publish(holder, 'waits', key, holder, '0', first and accepts_handover(first) and first or '')
    end
  elseif ARGV[7] ~= '' then
    announce_idle(own_entries, is_free and 1 or 0)
    wake_first(queue, key, 0, holder == readers_marker, own_entries)
  end
  if is_free then
    return {0}, -1, others
  end
  return {}, left, others
end

-- index_of_slot_for returns which of the free slots a waiter asks for; see IndexOfSlotFor in package
-- protocol.
local function index_of_slot_for(entry, free)
  if not has_fair_mark(entry) then
    return 1
  end
  local start = ticket_of(queue, entry) % math.min(slot_count_of(entry), max_slots_read)
  for i, slot in ipairs(free) do
    if slot >= start and can_use(entry, slot) then
      return i
    end
  end
  return 1
end

-- offer_slots sends each of the first waiters a message about one free slot. A set takes several
-- slots, and the waiters behind it get none until it has enough. One Locker gets at most four
-- messages, and then polls by itself. The offers end at a Fair waiter that is too far from the head.
local function offer_slots(own_entries, free)
  local left, offers = {unpack(free)}, {}
  for entry in entries(queue) do
    if not left[1] then
      return
    end
    if can_use(entry, left[1]) then
      if #free - #left > ${max_slots_ahead_of_fair} and has_fair_mark(entry) then
        return
      end
      local slot = table.remove(left, index_of_slot_for(entry, left))
      for _ = 2, set_size(entry) or 1 do
        table.remove(left, 1)
      end
      local locker = locker_of(value_of(entry))
      if not own_entries[entry] and offers[locker] ~= 4 then
        offers[locker] = (offers[locker] or 0) + 1
        publish_free(entry, key .. ':' .. slot)
      end
    end
  end
end

-- poll_semaphore returns the free slots, the time until another may expire, and the entries of other
-- waiters: enough for the free slots, and 32 more as successors.
local function poll_semaphore(own_entries)
  local free, left = free_slots(queue, key, slots, tonumber(ARGV[8]))
  local others = {}
  for entry in entries(queue) do
    if #others / 2 >= #free + 32 then
      break
    end
    if not own_entries[entry] and can_use(entry, free[1] or 0) then
      list_entry(others, entry)
    end
  end
  if ARGV[7] ~= '' and free[1] then
    announce_idle(own_entries, #free)
    offer_slots(own_entries, free)
  end
  return free, left, others
end

-- find_handed_lock returns the key and its value if the lock was handed off to one of these entries.
local function find_handed_lock(own_entries)
  for entry in pairs(own_entries) do
    if stem_of(value_of(entry)) == stem_of(holder) then
      return {key, holder}
    end
  end
  return {}
end

-- find_handed_permits returns the keys of the Locker's permits, each followed by its value. A permit may
-- have been handed to an entry that the request no longer names.
local function find_handed_permits()
  local handed = {}
  local candidates = slots <= max_slots_read and slot_keys(key, 0, slots) or last_handed_keys(queue, agent_of(locker, slots))
  for _, slot_key in ipairs(candidates) do
    local value = redis.pcall('GET', slot_key)
    if type(value) == 'string' and locker_of(value) == locker then
      table.insert(handed, slot_key)
      table.insert(handed, value)
    end
  end
  return handed
end

-- removes_any returns true if the request removes an entry that is still in the queue.
local function removes_any()
  for i = 9, #ARGV, 3 do
    if ARGV[i + 2] == '0' and in_queue(queue, ARGV[i]) then
      return true
    end
  end
  return false
end

local has_removed = slots == 0 and removes_any()
local failure = update_entries()
if abstention or failure then
  return abstention or failure
end
purge_lapsed(queue)
announce_overload()
local own_entries = {}
for i = 9, #ARGV, 3 do
  own_entries[ARGV[i]] = true
end
local free, left, others = (slots == 0 and poll_lock or poll_semaphore)(own_entries, has_removed)
local counter = 0
if slots > 0 and ARGV[6] ~= '' then
  counter = math.max(floor, tonumber(redis.call('ZSCORE', KEYS[4], ARGV[6]) or 0))
end
-- The message about a handoff may have been lost.
local handed = slots == 0 and find_handed_lock(own_entries) or find_handed_permits()
return {string.format('%.0f', now_micros()), string.format('%.0f', counter), left, holder, free, others, handed}
