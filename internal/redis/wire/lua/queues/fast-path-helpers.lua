-- The fast paths of a poll and of a handoff include this file, after find-doubt.lua. Every function here costs each
-- of their runs its definition, so they do without queue.lua, which describes the members of a queue.

-- guard_fast returns the token floor and the node's MaxTTL, as numbers or as text, if the node certainly votes
-- (R9). It returns nil if only guard can tell. The first four arguments are those of guard, and the others are
-- parameters for the same reason as in acquire_fast.
local function guard_fast(epoch_key, client_max_ttl, n, eviction, ask_replicas, read_info, read_epoch_fields, find_doubt)
  if eviction ~= '' then
    return nil
  elseif client_max_ttl == '' then
    return 0, math.huge
  end
  local identity, max_ttl, epoch_n, admitted, _, floor = read_epoch_fields(epoch_key)
  local behind_sentinel = ask_replicas ~= false
  local doubt = find_doubt(read_info('replication'), n, behind_sentinel, identity, epoch_n, floor ~= '')
  if doubt == 'replicas' and behind_sentinel and ask_replicas({identity = identity, admitted = admitted + 0}) then
    doubt = nil
  end
  if doubt then
    return nil
  end
  return floor, max_ttl
end

-- is_single_writer returns true if a member of a queue is the entry of a writer, and not of a set. The value of a
-- reader has a tilde after the ID of its Locker.
local function is_single_writer(member)
  local find = string.find
  local is_of_set = find(member, '*', 1, true) and find(member, '^[^:*]*%*%d')
  return not is_of_set and find(member, '^%d+|${locker_id_pattern}[^~]') ~= nil
end

-- read_head returns the first count entries of a queue, those of watchers included, and the node's time in µs and in ms,
-- as text. It returns nil if the user may not read the time or the queue.
--
-- If a member has lapsed, it is listed first, because its score lies between the negated time and 0. It begins with
-- "!" or "@", so is_single_writer rejects it. That is how the fast paths leave such a queue to the general path.
local function read_head(queue, count)
  local time = redis.pcall('TIME')
  if time.err then
    return nil
  end
  -- Joining digits is much faster than formatting a number.
  local micros = time[1] .. string.sub('00000' .. time[2], -6)
  local millis = string.sub(micros, 1, -4)
  local head = redis.pcall('ZRANGEBYSCORE', queue, '-' .. millis, '+inf', 'LIMIT', '0', count)
  return not head.err and head or nil, micros, millis
end
