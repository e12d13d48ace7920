-- This script does the server's part of a roll call, which shows that a hash slot has no double (R18). It
-- also keeps the owner record up to date; see owner-record.lua.
--
-- KEYS[1]     the epoch
-- ARGV[1]     'look' to leave the roll call to others, 'begin' to ask for a turn, or 'end' after a success
-- ARGV[2]     this server, as the owner record names it
-- ARGV[3]     the last owner that the client knows, or ''
-- ARGV[4]     the number of nodes
-- ARGV[5]     the failover lag in ms
-- ARGV[6]     the shortest quarantine in ms
-- ARGV[7]     to end, the name of the quarantine that the beginning has returned
-- ARGV[8]     to end, the latest time in ms that any member has answered with
-- Result      {state}, where state is a RollCallState of package wire. The name of the quarantine and the
--               previous owner or '' follow the state 'turn'

local step = ARGV[1]
local myself = ARGV[2]
local turn_key = namespace .. '${roll_call_key}'
if not may_use_owner_record() or not redis.acl_check_cmd('SET', turn_key, '') then
  return {'off'}
end
local abstention, epoch = check_vote(KEYS[1], ARGV[4], '')
if abstention and not is_waiting(abstention) then
  return {'no epoch'}
end

local function store(key, ...)
  -- A node at its maxmemory refuses SET as the first write of a script, but allows it after a DEL.
  redis.call('DEL', KEYS[1] .. ':')
  return redis.call('SET', key, ...)
end

local previous_owner = string.match(redis.call('GET', owner_key) or '', '^[^|]+')
if not abstention then
  if previous_owner ~= myself then
    store(owner_key, myself .. '|')
  end
  return {'votes'}
end
if not previous_owner and ARGV[3] ~= '' then
  -- The record was lost with the data. It is restored, so that it also binds clients that have just started.
  previous_owner = ARGV[3]
  store(owner_key, previous_owner .. '|')
end

local full_lag = tonumber(ARGV[5])
local lag = proven_lag(epoch, full_lag)
local elapsed = read_clock_ms() - epoch.admitted
if lag == full_lag then
  -- Clients take turns only to save connections, so a turn may outlast its key.
  if step == 'begin' and elapsed < full_lag and store(turn_key, '', 'NX', 'PX', 500) then
    return {'turn', name_quarantine(epoch), previous_owner or ''}
  elseif step ~= 'end' or ARGV[7] ~= name_quarantine(epoch) then
    return {'lags'}
  end
  -- A key that has expired on a member whose clock is ahead may have been granted there, and still be here.
  lag = math.max(elapsed, ARGV[8] - epoch.admitted) + 1
  if lag >= full_lag then
    return {'lags'}
  end
  store(owner_key, string.format('%s|%s|%.0f', myself, name_quarantine(epoch), lag))
end
local without_lag = math.max(longest_unlisted_ttl(epoch.max_ttl), tonumber(ARGV[6]))
if shorten_quarantine(epoch, without_lag, full_lag, lag) then
  store(KEYS[1], format_epoch(epoch))
end
return {elapsed < epoch.quarantine and 'proven' or 'behind'}
