-- This is the fast path of handoff.lua for permits. It comes after handoff-fast.lua, so that a lock does not pay for it.
--
-- It hands a permit off to the agent of a waiter. It applies if all of this holds, and otherwise leaves the key and
-- the queue as they are:
--   - The key holds the holder's value.
--   - The node votes, and has no long locks and no eviction policy.
--   - The waiter, the first entry of its Locker and the first of any other Locker are plain.
--   - The waiter's agent is in the queue, and may get a further permit.
--   - No member of the queue has lapsed.
-- TestFastPathOfPermits checks that the script does the same without this function.

-- is_plain_waiter returns true if a member of a queue is the entry of a call for one of so many slots, and is not Fair.
local function is_plain_waiter(member, slots)
  local slot_count, next_character = string.match(member, '^%d+|${locker_id_pattern}[%w_-]+#(%d+)(.?)')
  return slot_count == slots and (next_character == '' or next_character == ':')
end

-- find_served_and_rival_fast does what find_served_and_rival does, but returns the ticket as text. Its third result is
-- true if it has met an entry that is not plain. page has the first page_size members of the queue. If any member has
-- lapsed, the first of them has, which is always examined; see read_head.
local function find_served_and_rival_fast(queue, locker, slots, page, page_size)
  local served, rival
  local skipped = 0
  local behind_rival = 0
  while true do
    for i = 1, #page do
      local member = page[i]
      local is_own = string.match(member, '|(${locker_id_pattern})') == locker
      local is_first_of_its_kind = is_own and not served or not is_own and not rival
      if is_first_of_its_kind and not is_plain_waiter(member, slots) then
        return nil, nil, true
      elseif is_first_of_its_kind and is_own then
        served = member
      elseif is_first_of_its_kind then
        rival = string.format('%.0f', redis.call('ZSCORE', queue, member) + 0)
      end
      if rival then
        behind_rival = behind_rival + 1
        if served or behind_rival > 32 then
          return served, rival
        end
      end
    end
    if #page < page_size then
      return served, rival or '0'
    end
    skipped = skipped + page_size
    page_size = 4 * page_size
    page = redis.call('ZRANGEBYSCORE', queue, '0', '+inf', 'LIMIT', skipped, page_size)
  end
end

-- permit_token_fast does what new_token does for a permit that comes from its holder, but returns the token as text.
local function permit_token_fast(counters, member, proposal, floor, max_token)
  if member == '' then
    return '0'
  elseif proposal + 0 <= floor or proposal + 0 > max_token then
    return string.format('%.0f', raise_counter(counters, member, proposal, floor, max_token))
  end
  redis.call('ZADD', counters, 'GT', proposal, member)
  return proposal
end

-- handoff_permit_fast has the results of handoff_fast.
local function handoff_permit_fast(keys, argv)
  local key, queue, named, suffix, slots = keys[1], keys[2], argv[2], argv[8], argv[9]
  if suffix == '' or string.match(key, ':(%d+)$') + 0 >= slots + 0 then
    return nil
  end
  if redis.pcall('EXISTS', namespace .. '${long_locks_key}') ~= 0 or redis.call('GET', key) ~= argv[1] then
    return nil
  end
  local head, now, now_millis = read_head(queue, '8')
  if head and named == '' then
    named = head[1]
  end
  if not head or not named or not is_plain_waiter(named, slots) then
    return nil
  end
  local ttl, named_value = string.match(named, '^(%d+)|(.*)$')
  local locker = string.sub(named_value, 1, ${locker_id_length})
  local agent = '@' .. locker .. '#' .. slots
  local giver = slots ~= '1' and '@' .. string.sub(argv[1], 1, ${locker_id_length}) .. '#' .. slots
  local score = agent_score(queue, agent)
  if not score or agent ~= giver and has_too_many_unconfirmed(score, slots + 0, now_millis + 0) then
    return nil
  end
  local served, rival, has_unusual_entry = find_served_and_rival_fast(queue, locker, slots, head, 8)
  if has_unusual_entry then
    return nil
  end
  local floor, max_ttl = guard_fast(keys[3], argv[3], argv[4], argv[7], ask_replicas, read_info, read_epoch_fields, find_doubt)
  if not floor or ttl + 0 > max_ttl + 0 then
    return nil
  end

  served = served or named
  redis.call('ZREM', queue, served, '!' .. served)
  local token = permit_token_fast(keys[4], argv[5], argv[6], floor + 0, now + 60000000)
  if giver then
    record_hand_over(queue, giver, agent, score, now_millis + 0)
    record_handed_key(queue, agent, slots + 0, key, ttl, now_millis)
  end
  return grant_fast(key, named_value, suffix, ttl, now, token, '', rival)
end

if ARGV[9] ~= '0' then
  fast_result, waiter_is_unreachable = handoff_permit_fast(KEYS, ARGV)
end
if fast_result then
  return fast_result
end
