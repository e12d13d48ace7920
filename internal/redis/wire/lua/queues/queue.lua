-- This file maintains the queue of a lock or semaphore, and sends messages to its waiters (R13, R14). It also acquires
-- and releases shared locks, because a waiting writer blocks new readers (R15).
--
-- A queue is a sorted set with four kinds of members:
--   "TTL|value"   the entry of a waiter, with its ticket as the score; see QueueEntry in package protocol
--   "!TTL|value"  the negated time in ms at which that entry lapses, as the score
--   "@Locker#k"   the negated time in ms at which the last entry of an agent lapses, as the score;
--                 unconfirmed-permits.lua may lower that time, and keeps a count in the fraction
--   "@repair"     the negated time in ms until which a repair is expected, as the score; see extend.lua
--
-- The entry of a watcher has its ticket raised by ${watcher_ticket_offset}. A watcher is a set that has given way
-- and keeps nobody waiting, but is told of releases.
--
-- An agent stands for all waiters of one Locker in a queue. k is the number of slots, and 0 for a
-- lock. An entry may outlive its agent. A Locker with waiters subscribes to a channel that is named
-- after its ID.
--
-- Constant numbers are passed to Redis as text, because Redis is slow to turn a Lua number into text.

local function locker_of(value)
  return string.sub(value, 1, ${locker_id_length})
end

-- stem_of returns the part of a value that a handoff keeps; see Stem in package protocol.
local function stem_of(value)
  return string.sub(value, 1, ${stem_length})
end

-- publish sends a message to the Locker that owns a value. It returns false if nobody is subscribed.
-- ParseMessage in package protocol describes the format.
local function publish(value, ...)
  local parts = {string.format('%.0f', now_micros()), ...}
  for i, part in ipairs(parts) do
    parts[i] = #part .. ':' .. part
  end
  local receivers = publish_on(namespace .. '${channel_prefix}' .. locker_of(value), table.concat(parts))
  return type(receivers) == 'number' and receivers > 0
end

-- entries iterates over the entries of a queue in order, without those of watchers. It reads growing
-- pages, because the first entry is usually enough, and omits the tickets, which cost more than the
-- entries. A queue that the user may not read appears empty.
local function entries(queue)
  local page = {}
  local skipped = 0
  local page_size = 0
  local i = 0
  return function()
    -- Only a full page is followed by another.
    if i == page_size then
      skipped = skipped + i
      page_size = math.max(8, 4 * page_size)
      page = redis.pcall('ZRANGEBYSCORE', queue, '0', '(${watcher_ticket_offset}', 'LIMIT', skipped, page_size)
      i = 0
    end
    i = i + 1
    return page[i]
  end
end

-- watchers returns the entries of the watchers of a queue, in order. An agent refreshes only one.
local function watchers(queue)
  return redis.pcall('ZRANGEBYSCORE', queue, '${watcher_ticket_offset}', '+inf')
end

local function ticket_of(queue, entry)
  return tonumber(redis.call('ZSCORE', queue, entry))
end

local function value_of(entry)
  return string.match(entry, '|(.*)$') or ''
end

-- slot_count_of returns the number of slots of the semaphore for which an entry waits, or nil.
local function slot_count_of(entry)
  return tonumber(string.match(entry, '^[^:#]*#(%d+)') or '')
end

-- can_use returns true if the waiter with this entry can use a slot. An entry that states no
-- number of slots can use the first 100. A lock counts as slot 0.
local function can_use(entry, slot)
  return (slot_count_of(entry) or 100) > slot
end

-- set_size returns how many slots a waiting set needs here, or nil if the entry is not that of a set.
local function set_size(entry)
  return tonumber(string.match(entry, '^[^:*]*%*(%d+)') or '')
end

-- has_fair_mark returns true for the entry of a Fair waiter for a permit; see WithFairMark in package protocol.
local function has_fair_mark(entry)
  return string.find(entry, '^[^:#]*#0') ~= nil
end

-- agent_of returns the member of a queue that stands for a Locker's agent.
local function agent_of(locker, slots)
  return '@' .. locker .. '#' .. slots
end

-- agent_member returns the member of a queue that stands for the agent of an entry.
local function agent_member(entry)
  return agent_of(locker_of(value_of(entry)), slot_count_of(entry) or 0)
end

-- lapse_score returns the score of a member that lapses after lifetime ms.
local function lapse_score(lifetime)
  return string.format('%.0f', -now_millis() - lifetime)
end

-- in_queue returns true if an entry or an agent is in a queue.
local function in_queue(queue, member)
  return tonumber(redis.pcall('ZSCORE', queue, member)) ~= nil
end

local function remove_entry(queue, entry)
  return redis.call('ZREM', queue, entry, '!' .. entry) > 0
end

-- purge_lapsed removes the entries and agents that have lapsed. Every script calls it before it reads
-- a queue. It returns false if there is no queue.
local function purge_lapsed(queue)
  if not redis.pcall('ZRANGEBYSCORE', queue, '-inf', '+inf', 'LIMIT', '0', '1')[1] then
    -- A user who only takes plain locks may read neither queues nor the time.
    return false
  end
  repeat
    local lapsed = redis.call('ZRANGEBYSCORE', queue, lapse_score(0), '(0', 'LIMIT', '0', '256')
    for _, member in ipairs(lapsed) do
      redis.call('ZREM', queue, member, string.sub(member, 2))
    end
  until #lapsed < 256
  return true
end

-- awaits_repair is like purge_lapsed, but returns true only if a repair is expected; see extend.lua.
local function awaits_repair(queue)
  return purge_lapsed(queue) and in_queue(queue, '@repair')
end

-- prolong_queue lets a queue live longer than any entry in it.
local function prolong_queue(queue)
  redis.call('PEXPIRE', queue, '5000')
end

-- first_entry_for returns the first entry whose waiter can use a slot, or nil, and the number of sets that it has skipped.
-- The standing 'try' skips sets that have waited for at most 2 s, because they may be waiting for another name. After
-- eight such sets the result is nil, because a request for many permits would otherwise read a long queue for each.
local function first_entry_for(queue, slot, standing)
  local skipped = 0
  for entry in entries(queue) do
    if can_use(entry, slot) then
      local may_skip = standing == 'try' and set_size(entry) and now_micros() - ticket_of(queue, entry) <= 2000000
      if not may_skip then
        -- A waiter behind sets counts only if its Locker is still subscribed, which an empty message tests.
        local counts = skipped == 0 or publish(value_of(entry))
        return counts and entry or nil, skipped
      end
      skipped = skipped + 1
      if skipped == 8 then
        return nil
      end
    end
  end
end

-- accepts_handover returns false for the entries of readers, sets and Fair waiters for a permit. Those
-- waiters get a message that the key is free, and acquire it themselves.
local function accepts_handover(entry)
  return not is_reader(value_of(entry)) and not set_size(entry) and not has_fair_mark(entry)
end

-- successor returns the first entry for a slot if that entry accepts a handoff, and otherwise ''.
local function successor(queue, slot)
  local first = first_entry_for(queue, slot)
  return first and accepts_handover(first) and first or ''
end

-- publish_free tells the waiter with this entry that a key is free. It returns false if nobody is
-- subscribed.
local function publish_free(entry, key)
  local value = value_of(entry)
  return publish(value, 'free', key, value, '0', entry)
end

-- wake_first tells the first waiter that the key is free: the first writer or set, or else all readers
-- before it. An agent gets one message for all its readers. Entries whose Locker is not subscribed are
-- removed. only_readers is for a key that readers share. informed, if given, is a set of entries that
-- need no message.
local function wake_first(queue, key, slot, only_readers, informed)
  local agents_notified, unreachable = {}, {}
  for entry in entries(queue) do
    local for_reader = is_reader(value_of(entry))
    if only_readers and not for_reader then
      break
    end
    local agent = agent_member(entry)
    if can_use(entry, slot) and not agents_notified[agent] then
      local is_notified = informed and informed[entry] or publish_free(entry, key)
      if not is_notified then
        unreachable[#unreachable + 1] = entry
      elseif not for_reader then
        break
      else
        only_readers = true
        agents_notified[agent] = in_queue(queue, agent)
      end
    end
  end
  for _, entry in ipairs(unreachable) do
    remove_entry(queue, entry)
  end
end

-- announce_release tells the first waiter and the watchers of one queue that a key has come free.
local function announce_release(queue, key, slot)
  if not purge_lapsed(queue) then
    return
  end
  wake_first(queue, key, slot)
  for _, entry in ipairs(watchers(queue)) do
    if can_use(entry, slot) then
      publish_free(entry, key)
    end
  end
end

-- wake_waiters tells those who wait for a key, and for its semaphore if it is a slot, that the key has
-- come free.
local function wake_waiters(key)
  local queue, slots_queue, slot = queue_key(key)
  announce_release(queue, key, 0)
  if not slots_queue then
    return
  end
  local vacancies = vacancies_key(slots_queue)
  if redis.pcall('EXISTS', vacancies) == 1 then
    redis.pcall('ZADD', vacancies, slot, slot)
  end
  announce_release(slots_queue, key, slot)
end

-- must_leave_to_first returns true if an acquire must not overtake the first waiter for a slot: its standing is 'yield',
-- a repair is expected, or the waiter has waited for more than 50 ms. In the last case a waiter that is not behind a set is
-- told that the key is free, which also proves that its Locker is still subscribed.
local function must_leave_to_first(queue, key, slot, standing)
  if awaits_repair(queue) then
    return true
  end
  local first, skipped = first_entry_for(queue, slot, standing)
  if not first or standing == 'yield' then
    return first ~= nil
  end
  local is_overdue = now_micros() - ticket_of(queue, first) > 50000
  return is_overdue and (skipped > 0 or publish_free(first, key))
end

-- is_left_to_waiter returns true if a key is free, but must be kept for a waiter (R14).
local function is_left_to_waiter(key, standing)
  if redis.call('EXISTS', key) == 1 then
    return false
  end
  local queue, slots_queue, slot = queue_key(key)
  return must_leave_to_first(queue, key, 0, standing) or slots_queue and must_leave_to_first(slots_queue, key, slot, standing)
end

-- acquire_shared adds a reader to a key, unless a writer has the key. A writer that first_entry_for
-- finds keeps the reader out too, unless it is the reader's turn, and so does any waiter if the standing is
-- 'yield'. The function returns three things:
-- nil if the reader was added, and otherwise the value in the key; whether the key had readers before;
-- and whether any reader with this standing may join now.
local function acquire_shared(key, value, ttl, standing)
  local holder = redis.pcall('GET', key)
  local had_readers = holder == readers_marker
  if had_readers then
    fail_if_set_is_elsewhere(key) -- A second set would hide the readers in the first.
  end
  local admits_readers = not holder or had_readers
  if admits_readers and standing ~= 'turn' then
    local queue = queue_key(key)
    local is_kept_for_repair = awaits_repair(queue)
    local first = first_entry_for(queue, 0, standing)
    local joins_first = first and is_reader(value_of(first)) and standing ~= 'yield'
    admits_readers = (not first or joins_first) and not is_kept_for_repair
  end
  if admits_readers or had_readers and reader_time_left(key, value, holder) then
    add_reader(key, value, ttl, holder)
    holder = nil
  end
  return holder, had_readers, admits_readers
end

-- release_readers removes readers from a key, and frees the key when the last one has gone. It returns
-- a list with 1 for each value that had a share, and 0 for each other.
local function release_readers(key, values, holder)
  local replies = {}
  local readers = readers_key(key)
  local any_released = false
  -- Usually no reader has expired, and then every member of the set has a share.
  local has_expired = holder == readers_marker and redis.call('ZRANGEBYSCORE', readers, '0', string.format('%.0f', now_millis()), 'LIMIT', '0', '1')[1]
  for i, value in ipairs(values) do
    local has_share = holder == readers_marker and (not has_expired or reader_time_left(key, value, holder))
    replies[i] = has_share and redis.call('ZREM', readers, value) > 0 and 1 or 0
    any_released = any_released or replies[i] == 1
  end
  if holder == readers_marker and not any_released then
    fail_if_set_is_elsewhere(key)
  end
  if any_released and not expire_with_last_reader(key) then
    wake_waiters(key)
  end
  return replies
end

-- replace_reader replaces one reader by another, which lives for ttl ms. It returns nil if the old
-- value has no share of the key.
local function replace_reader(key, value, new_value, ttl)
  local left = reader_time_left(key, value)
  if left then
    add_reader(key, new_value, ttl, readers_marker)
    redis.call('ZREM', readers_key(key), value)
    expire_with_last_reader(key)
  end
  return left
end
