-- This script releases a key and hands it off to a waiter (R9, R10, R13). The handoff happens only
-- if this node may vote, and if the waiter's Locker is still in the queue and subscribed. The waiter
-- also gets a key that is free because the holder never had this node.
--
-- The waiter may have died. So no key is handed off for longer than the MaxTTL, and a Locker gets only
-- so many permits that it has not confirmed; see unconfirmed-permits.lua. Otherwise the key is released, and the
-- waiter is woken.
--
-- KEYS[1]     the key of the lock
-- KEYS[2]     the queue
-- KEYS[3…]    the epoch and the counters, with guard or fencing
-- ARGV[1]     the holder's value
-- ARGV[2]     the queue entry of the waiter, or '' for the first in the queue
-- ARGV[3]     the fleet's MaxTTL as the client knows it, or '' without the guard
-- ARGV[4]     the number of nodes
-- ARGV[5]     the number of the key's counter, or '' without fencing
-- ARGV[6]     the proposed token
-- ARGV[7]     the eviction state; see evictions.lua
-- ARGV[8]     the suffix of the new value, or '' to use the value of the queue entry
-- ARGV[9]     the number of slots if the key is a permit, else 0
-- Result      1 if the key held the holder's value, else 0

local key = KEYS[1]
local queue = KEYS[2]
local suffix = ARGV[8]
local slots = tonumber(ARGV[9])
local is_permit = slots > 0
-- Without its colon, the pattern would take quadratic time on a name of many digits.
local slot = is_permit and tonumber(string.match(key, ':(%d+)$')) or 0
local holder = lift_barrier(key, redis.call('GET', key))
unlist_long_lock(key, ARGV[1], released_mark)
local holder_matches = holder == ARGV[1]
if holder and not holder_matches then
  redis.pcall('DEL', replacement_key(key, ARGV[1]))
  return 0
end

-- giver is the holder's agent. It is false for a lock or a single permit, of which a dead waiter can get only one.
local giver = slots > 1 and agent_of(locker_of(ARGV[1]), ARGV[9])

-- new_value returns the value that the key gets, or nil if the waiter is gone or gets no more permits.
-- If an agent receives the key, it also returns that agent's score. An agent takes the key for any of
-- its waiters. An entry without an agent gets only its own value, and no permit.
local function new_value(entry, agent)
  local value = value_of(entry)
  local score = suffix ~= '' and agent_score(queue, agent)
  if not score then
    return not is_permit and in_queue(queue, entry) and value or nil
  end
  if is_permit and agent ~= giver and has_too_many_unconfirmed(score, slots, now_millis()) then
    return nil
  end
  return stem_of(value) .. suffix .. (string.match(value, ':.*$') or ''), score
end

-- new_token returns the token of the handoff. A permit that comes straight from its holder gets the
-- proposed token. Handoffs of other slots raise the same counter in a different order on each node,
-- so with raise_counter the nodes would seldom agree. The proposal is above the holder's token, and
-- the agent checks that it exceeds the other tokens (R15).
local function new_token(floor)
  if ARGV[5] == '' then
    return 0
  end
  local proposal, max_token = tonumber(ARGV[6]), now_micros() + 60000000
  if is_permit and holder_matches and floor < proposal and proposal <= max_token then
    redis.call('ZADD', KEYS[4], 'GT', ARGV[6], ARGV[5])
    return proposal
  end
  return raise_counter(KEYS[4], ARGV[5], ARGV[6], floor, max_token)
end

-- find_served_and_rival returns two things for the Locker that owns named_entry. The first is the entry that its agent
-- will serve: its first that accepts a handoff, or nil. The second is the ticket of the first waiter of any other
-- Locker, or 0. To bound the cost, the search ends 32 entries after that waiter. For a lock it ends at that waiter: the
-- agent may hand the key off again, and its later entries must then still be in the queue.
local function find_served_and_rival(named_entry)
  local locker, agent_slots = '|' .. locker_of(value_of(named_entry)), slot_count_of(named_entry)
  local served = nil
  local rival = 0
  local behind_rival = 0
  for entry in entries(queue) do
    local value_start = string.find(entry, '|', 1, true)
    if string.find(entry, locker, 1, true) ~= value_start then
      if rival == 0 and can_use(entry, slot) then
        rival = ticket_of(queue, entry)
      end
    elseif not served and accepts_handover(entry) and slot_count_of(entry) == agent_slots then
      served = entry
    end
    if rival > 0 then
      behind_rival = behind_rival + 1
      if served or not is_permit or behind_rival > 32 then
        break
      end
    end
  end
  return served, rival
end

-- hand_over gives the key to the waiter with this entry, and returns true if that succeeded.
local function hand_over(entry)
  local ttl = string.match(entry, '^(%d+)|')
  if not ttl or not accepts_handover(entry) or not can_use(entry, slot) then
    return false
  end
  local agent = agent_member(entry)
  local value, score = new_value(entry, agent)
  local to_agent = score ~= nil
  if not value then
    return false
  end
  local abstention, floor, max_ttl = guard(KEYS[3], ARGV[3], ARGV[4], ARGV[7])
  if abstention or tonumber(ttl) > max_ttl then
    return false
  end
  local served, rival = find_served_and_rival(entry)
  -- Without an agent, the key gets the entry's own value. That entry must then leave the queue, because a value may be
  -- used only once (R1).
  remove_entry(queue, to_agent and served or entry)
  -- The message about a permit names no successor, who would be outdated when that permit is released.
  local following = is_permit and '' or successor(queue, slot)
  local token = string.format('%.0f', new_token(floor))
  local message = {'granted', key, value, token, following, string.format('%.0f', rival)}
  if giver then
    record_hand_over(queue, giver, agent, score, now_millis())
    record_handed_key(queue, agent, slots, key, ttl, now_millis())
  end
  -- The message counts as a vote, so nothing that can fail may come after it.
  if not publish(value, unpack(message)) then
    return false
  end
  redis.call('SET', key, value, 'PX', ttl)
  return true
end

-- recipient returns the entry that gets the key. Under overload, the Locker that the holder of a lock names
-- has often left. Then the first waiter gets the lock, because a release would cost it a round.
local function recipient(named)
  local may_replace = suffix ~= '' and not is_permit
  if named == '' or may_replace and not new_value(named, agent_member(named)) then
    return successor(queue, slot)
  end
  return named
end

purge_lapsed(queue)
-- waiter_is_unreachable comes from handoff-fast.lua and handoff-permit-fast.lua, which repeat the usual cases.
-- A new condition belongs there too.
local handed = not waiter_is_unreachable and hand_over(recipient(ARGV[2]))
if holder_matches and not handed then
  redis.call('DEL', key)
  wake_waiters(key)
end
return holder_matches and 1 or 0
