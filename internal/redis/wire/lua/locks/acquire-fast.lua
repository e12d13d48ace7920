-- This is the fast path of acquire.lua, which describes the keys, the arguments and the result. It comes
-- first in the script, because defining the functions of the general path costs as much as several
-- commands.
--
-- It grants writers free keys that have no queues, for no longer than the MaxTTL and with the proposed
-- tokens, on a node that votes and passes the eviction check. It refuses nothing. If any lock of the batch is
-- another case, the general path starts afresh, and grants the keys that were set here.
-- TestFastPaths and TestFastPathsWithEvictions check that the script does the same without this function.

-- acquire_fast returns the script's result, or nil. If it gives up after the node has passed all checks, it also
-- returns the number of keys that it has set. If it gives up only because some counters were ahead, its third
-- result is how many of the others it has raised.
-- ask_replicas is false unless the client is behind Sentinel; see askReplicasLua in scripts.go.
-- eviction_checks is false unless the eviction state is 'may'; see evictionChecksLua.
-- The parameters are cheaper to make and to read than upvalues and globals.
local function acquire_fast(keys, argv, ask_replicas, eviction_checks, queue_key, read_info, read_epoch_fields, find_doubt)
  local call = redis.call
  local lock_count = (#argv - 6) / 3
  local ttl = argv[1]
  local has_guard = argv[3] ~= ''
  local eviction = argv[5]
  if eviction == 'has' then
    return nil
  end
  -- The lists here begin with room for one lock, because growing a table is slow. SET shows whether a key is free.
  -- The first is looked up all the same, so that a single lock that is held does not pay for the guard twice.
  local must_be_absent = {keys[1], false}
  for i = 1, lock_count do
    local queue, slots_queue = queue_key(keys[i])
    local for_reader = string.byte(argv[3 * i + 4], ${reader_mark_position}) == 126 -- That is a tilde.
    if slots_queue or for_reader then
      return nil
    end
    must_be_absent[i + 1] = queue
  end
  if redis.pcall('EXISTS', unpack(must_be_absent)) ~= 0 then
    return nil
  end

  local floor = 0
  if has_guard then
    local info = read_info('replication')
    local identity, max_ttl, n, admitted, _, epoch_floor = read_epoch_fields(keys[lock_count + 1])
    local behind_sentinel = ask_replicas ~= false
    local doubt = find_doubt(info, argv[4], behind_sentinel, identity, n, epoch_floor ~= '')
    if doubt == 'replicas' and behind_sentinel and ask_replicas({identity = identity, admitted = admitted + 0}) then
      doubt = nil
    end
    if doubt or ttl ~= max_ttl and ttl + 0 > max_ttl + 0 then
      return nil
    end
    floor = epoch_floor + 0
  end

  if eviction_checks then
    local evicted_keys, evicted_since_epoch = eviction_checks()
    if has_guard and evicted_since_epoch(eviction) then
      return nil
    elseif not has_guard and evicted_keys() ~= '0' then
      return nil
    end
  end

  -- This is the usual case of raise_counters in acquire.lua (R10). The cap is rounded down to seconds.
  local fencing = argv[2] ~= ''
  local max_token = fencing and (call('TIME')[1] + 60) * 1000000
  local tokens = {false}
  -- This list takes over the memory of the first, and overwrites all of it.
  local counter_updates = must_be_absent
  for i = 1, lock_count do
    local proposal = argv[3 * i + 6]
    local token = fencing and proposal + 0 or 0
    if fencing and (token <= floor or token > max_token) then
      return nil, i - 1
    end
    if not call('SET', keys[i], argv[3 * i + 4], 'NX', 'PX', ttl) then
      return nil, i - 1
    end
    tokens[i] = token
    counter_updates[2 * i - 1] = proposal
    counter_updates[2 * i] = argv[3 * i + 5]
  end
  if not fencing then
    return tokens
  end
  local raised = call('ZADD', keys[lock_count + 2], 'GT', 'CH', unpack(counter_updates))
  if raised < lock_count then
    return nil, lock_count, raised
  end
  return tokens
end

local fast_result, set_by_fast_path, raised_by_fast_path = acquire_fast(KEYS, ARGV, ask_replicas, eviction_checks, queue_key, read_info, read_epoch_fields, find_doubt)
if fast_result then
  return fast_result, 'all usual'
end
