-- This is the fast path of poll.lua, which describes the keys and the arguments. It comes first in the
-- script, for the same reason as acquire-fast.lua does.
--
-- It serves the poll that a waiter repeats for as long as it waits, and the one that removes its entry.
-- It applies if all of this holds, and otherwise leaves the queue as it is:
--   - A writer holds the lock, and the node votes.
--   - The request has at most one entry, and the lock was not handed off to that entry.
--   - The request has no message for other Lockers.
--   - That entry and the first other one in the queue are of writers, and not of sets.
--   - No member of the queue has lapsed.
-- TestFastPathsOfQueues checks that the script does the same without this function.
--
-- Result      {now, left, holder}, or {now, left, holder, first other entry, its score}. The result is flat,
--             because the nested lists of poll.lua cost Redis as much as a command.

-- poll_fast returns the script's result, or nil.
local function poll_fast(keys, argv, ask_replicas, read_info, read_epoch_fields, find_doubt)
  local call = redis.call
  local key, queue = keys[1], keys[2]
  local own, own_ticket, lifetime, second_entry = argv[9], argv[10], argv[11], argv[12]
  if argv[2] ~= '0' or #argv[7] > 1 or second_entry or own and not is_single_writer(own) then
    return nil
  end
  local holder = cut_value(call('GET', key))
  if not holder or string.find(holder, '${readers_marker}', 1, true) then
    return nil
  end
  local may_be_handed_over = own and string.find(own, string.sub(holder, 1, ${stem_length}), 1, true)
  if may_be_handed_over or not guard_fast(keys[3], argv[3], argv[4], argv[5], ask_replicas, read_info, read_epoch_fields, find_doubt) then
    return nil
  end
  local head, now, now_millis = read_head(queue, '2')
  local other = head and head[head[1] == own and 2 or 1]
  if not head or other and not is_single_writer(other) then
    return nil
  end
  local other_ticket = other and call('ZSCORE', queue, other)
  local stores_entry = own and lifetime ~= '0'
  -- lead is how far the own entry stands before the other.
  local lead = stores_entry and other and other_ticket - own_ticket
  if lead == 0 then
    return nil -- Redis orders such entries by their bytes, and Lua would compare them by the locale.
  end

  -- successor is the entry to name to the holder, or '' for none. It stays nil if the holder needs no message.
  local successor
  local agent = '@' .. argv[1] .. '#0'
  if stores_entry then
    -- Formatting two integers is faster than '%.0f', and each fits in the long of a 32-bit server.
    local lapses_at = now_millis + lifetime
    local lapse = string.format('-%d%09d', (lapses_at - lapses_at % 1e9) / 1e9, lapses_at % 1e9)
    if type(redis.pcall('ZADD', queue, own_ticket, own, lapse, '!' .. own, lapse, agent)) == 'table' then
      return nil
    end
    call('PEXPIRE', queue, '5000')
    if not other or lead > 0 then
      successor = own
    end
  elseif type(redis.pcall('ZADD', queue, 'XX', '0', '')) == 'table' then
    return nil -- The node may be at its maxmemory; see refresh_entries.
  elseif not own then
    call('ZREM', queue, agent)
  elseif call('ZREM', queue, agent, own, '!' .. own) > 1 then
    -- The entry was in the queue, because the agent accounts for only one of the members removed.
    successor = other or ''
  end
  if successor then
    -- This is the message 'waits', as publish in queue.lua would write it.
    local message = #now .. ':' .. now .. '5:waits' .. #key .. ':' .. key .. #holder .. ':' .. holder .. '1:0' .. #successor .. ':' .. successor
    publish_on(namespace .. '${channel_prefix}' .. string.sub(holder, 1, ${locker_id_length}), message)
  end
  if type(other_ticket) == 'number' then
    -- Dragonfly passes scores to scripts as numbers, but the client expects text.
    other_ticket = string.format('%.0f', other_ticket)
  end
  return {now, call('PTTL', key), holder, other, other_ticket}
end

local fast_result = poll_fast(KEYS, ARGV, ask_replicas, read_info, read_epoch_fields, find_doubt)
if fast_result then
  return fast_result
end
