-- This is the fast path of acquire.lua, which describes the keys, the arguments and the result. It comes
-- first in the script, because defining the functions of the general path costs as much as several
-- commands.
--
-- It grants a single writer a free key that has no queue, for no longer than the MaxTTL and with the
-- proposed token, on a node that votes and has neither an eviction policy nor min-replicas-to-write. It
-- refuses nothing. In any other case the general path starts afresh. If the value was set here already,
-- that path treats the request as a repeated one (R6). TestFastPaths checks that the script does the
-- same without this file.

local function acquire_fast()
  local call = redis.call
  local find = string.find
  local argv = ARGV
  local key = KEYS[1]
  local ttl = argv[1]
  local value = argv[7]
  local is_single_writer = #argv == 9 and string.sub(value, 12, 12) ~= '~'
  local may_evict = argv[5] ~= ''
  if not is_single_writer or may_evict then
    return nil
  end
  local queue, slots_queue = queue_key(key)
  if slots_queue or redis.pcall('EXISTS', key, queue) ~= 0 then
    return nil
  end

  -- This is the usual case of guard in guard.lua (R9).
  local floor = 0
  if argv[3] ~= '' then
    local info = read_info('replication')
    local epoch = call('GET', KEYS[2]) or ''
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

  if argv[2] == '' then
    return call('SET', key, value, 'NX', 'PX', ttl) and 0
  end
  -- This is the usual case of raise_counter in guard.lua (R10). The cap is rounded down to seconds.
  local proposal = argv[9] + 0
  if proposal <= floor or proposal > (call('TIME')[1] + 60) * 1000000 then
    return nil
  end
  if not call('SET', key, value, 'NX', 'PX', ttl) then
    return nil
  end
  return call('ZADD', KEYS[3], 'GT', 'CH', argv[9], argv[8]) == 1 and proposal
end

local fast_token = acquire_fast()
if fast_token then
  return {fast_token}
end
