-- This is the fast path of handoff.lua, which describes the keys, the arguments and the result. It comes
-- first in the script, for the same reason as acquire-fast.lua does.
--
-- It hands a lock off to the agent of the first waiter, if that waiter is a single writer, or releases a lock
-- for which nobody waits. It applies if all of this holds, and otherwise leaves the key and the queue as they are:
--   - The key is no permit (see handoff-permit-fast.lua), and holds the holder's value.
--   - The node has no long locks and no eviction policy. For a handoff it must also vote.
--   - The request names no waiter, or a single writer of the same Locker as the first.
--   - No member of the queue has lapsed.
-- TestFastPathsOfQueues checks that the script does the same without this function.

-- find_rival_fast returns the ticket of the first waiter that is not of this Locker, as text, or '0'. Watchers are
-- skipped. page has the first two entries of the queue.
local function find_rival_fast(queue, locker, page)
  local skipped, page_size = 0, 2
  while true do
    for i = 1, #page do
      if string.match(page[i], '|(${locker_id_pattern})') ~= locker then
        local ticket = redis.call('ZSCORE', queue, page[i]) + 0
        return ticket < ${watcher_ticket_offset} and string.format('%.0f', ticket) or '0'
      end
    end
    if #page < page_size then
      return '0'
    end
    skipped = skipped + page_size
    page_size = 6 * page_size
    page = redis.call('ZRANGEBYSCORE', queue, '0', '+inf', 'LIMIT', skipped, page_size)
  end
end

-- grant_fast tells a waiter's agent that it has the key, and then sets the key. It has the results of handoff_fast.
local function grant_fast(key, waiter_value, suffix, ttl, now, token, following, rival)
  local metadata_start = string.find(waiter_value, ':', 1, true)
  local value = string.sub(waiter_value, 1, ${stem_length}) .. suffix .. (metadata_start and string.sub(waiter_value, metadata_start) or '')
  local message = {now, 'granted', key, value, token, following, rival}
  for i = 1, #message do
    message[i] = string.format('%d:', #message[i]) .. message[i]
  end
  -- The message counts as a vote, so nothing that can fail may come after it.
  local receivers = publish_on(namespace .. '${channel_prefix}' .. string.sub(value, 1, ${locker_id_length}), table.concat(message))
  if type(receivers) ~= 'number' or receivers == 0 then
    return nil, true
  end
  redis.call('SET', key, value, 'PX', ttl)
  return 1
end

-- handoff_fast returns the script's result, or nil. If the waiter's Locker is not subscribed, it has removed the
-- entry already and also returns true. The general path must then release the key.
local function handoff_fast(keys, argv, ask_replicas, read_info, read_epoch_fields, find_doubt)
  local call = redis.call
  local key, queue, named, suffix = keys[1], keys[2], argv[2], argv[8]
  if argv[9] ~= '0' or suffix == '' or argv[7] ~= '' or string.find(key, '${family_suffix}:', 1, true) then
    return nil
  end
  if redis.pcall('EXISTS', namespace .. '${long_locks_key}') ~= 0 or call('GET', key) ~= argv[1] then
    return nil
  end
  local head, now = read_head(queue, '2')
  if not head then
    return nil
  end
  local first, second = head[1], head[2]
  if not first and named == '' then
    call('DEL', key)
    return 1
  end
  if named == '' then
    named = first
  end
  if not first or not is_single_writer(first) or named ~= first and not is_single_writer(named) then
    return nil
  end
  local ttl, named_value = string.match(named, '^(%d+)|(.*)$')
  local locker = string.sub(named_value, 1, ${locker_id_length})
  if string.match(first, '|(${locker_id_pattern})') ~= locker or not tonumber(redis.pcall('ZSCORE', queue, '@' .. locker .. '#0')) then
    return nil
  end
  local floor, max_ttl = guard_fast(keys[3], argv[3], argv[4], argv[7], ask_replicas, read_info, read_epoch_fields, find_doubt)
  if not floor or ttl + 0 > max_ttl + 0 then
    return nil
  end

  local rival = find_rival_fast(queue, locker, head)
  call('ZREM', queue, first, '!' .. first)
  local token = '0'
  if argv[5] ~= '' then
    token = string.format('%.0f', raise_counter(keys[4], argv[5], argv[6], floor + 0, now + 60000000))
  end
  local following = second and is_single_writer(second) and second or ''
  return grant_fast(key, named_value, suffix, ttl, now, token, following, rival)
end

local fast_result, waiter_is_unreachable = handoff_fast(KEYS, ARGV, ask_replicas, read_info, read_epoch_fields, find_doubt)
if fast_result then
  return fast_result
end
