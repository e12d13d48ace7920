-- This is the fast path of acquire.lua, which describes the keys, the arguments and the result. It comes
-- first in the script, because defining the functions of the general path costs as much as several
-- commands.
--
-- It grants writers free keys that have no queues, for no longer than the MaxTTL and with the proposed
-- tokens, on a node that votes and has neither an eviction policy nor min-replicas-to-write. It refuses
-- nothing. If any lock of the batch is another case, the general path starts afresh, and treats values
-- that were set here as repeated requests (R6). TestFastPaths checks that the script does the same
-- without this function.

-- acquire_fast returns the script's result, or nil. If it gives up only because some counters were
-- ahead, it also returns how many of the others it has raised.
-- Its parameters are cheaper to make and to read than upvalues and globals.
local function acquire_fast(keys, argv, queue_key, read_info)
  local call = redis.call
  local find = string.find
  local lock_count = (#argv - 6) / 3
  local ttl = argv[1]
  local may_evict = argv[5] ~= ''
  if may_evict then
    return nil
  end
  -- The lists here begin with room for one lock, because growing a table is slow.
  local must_be_absent = {false, false}
  for i = 1, lock_count do
    local queue, slots_queue = queue_key(keys[i])
    local for_reader = string.byte(argv[3 * i + 4], 12) == 126 -- That is a tilde.
    if slots_queue or for_reader then
      return nil
    end
    must_be_absent[2 * i - 1] = keys[i]
    must_be_absent[2 * i] = queue
  end
  if redis.pcall('EXISTS', unpack(must_be_absent)) ~= 0 then
    return nil
  end

  -- This is the usual case of guard in guard.lua (R9).
  local floor = 0
  if argv[3] ~= '' then
    local info = read_info('replication')
    local epoch = call('GET', keys[lock_count + 1]) or ''
    local identity, max_ttl, n, epoch_floor = string.match(epoch, '^(%x+)|(%d+)|(%d+)|%d+|%d+|(%d+)$')
    local may_vote = n == argv[4]
      and find(info, 'role:master', 1, true)
      and find(info, 'master_replid:' .. identity, 1, true)
      and not find(info, 'min_slaves_good_slaves', 1, true)
    if not may_vote or (ttl ~= max_ttl and ttl + 0 > max_ttl + 0) then
      return nil
    end
    -- Adding 0 parses a number once, and tonumber would parse it twice.
    floor = epoch_floor + 0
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
      return nil
    end
    if not call('SET', keys[i], argv[3 * i + 4], 'NX', 'PX', ttl) then
      return nil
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
    return nil, raised
  end
  return tokens
end

local fast_result, raised_by_fast_path = acquire_fast(KEYS, ARGV, queue_key, read_info)
if fast_result then
  return fast_result
end
