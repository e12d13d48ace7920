-- This file is a part of start-quarantine.lua. It gives the quarantine of a new node a head start (R9).
--
-- A node without an epoch grants nothing, just as one in quarantine. So the time for which clients have watched it in
-- that state counts towards the quarantine that the first lock starts. Writing the epoch at once would be simpler, but
-- Bootstrap would then refuse the node, and a client that never locks would fix the MaxTTL and N of the fleet.
--
-- The watch record is new|identity|evicted_keys|lag|start|client's start. The last two are the time in ms at which the
-- watch began, by the node's clock and by that of a client. The record must not outlive an epoch that comes and goes
-- between two checks. It is kept in one of two places:
--
--   - In a database with other keys it takes the place of the identity record. Whoever writes an epoch overwrites it.
--   - An empty database must stay so, because a Bootstrap in an enclosing namespace would take the record for a lock.
--     There the client keeps record@writes@expiry, and sends that with its next request. Any write to the server voids it.

-- watch_life is how long in ms the record outlives a check. Without checks nobody would notice that replicas have left.
local watch_life = silence_limit
-- coarse_clock_delay is how far in ms the clock that dates a save may be behind TIME. It moves once per kernel tick.
local coarse_clock_delay = 20

-- name_watch returns the beginning of the watch record. It has all that would restart a quarantine by changing.
local function name_watch(identity, lag)
  return string.format('new|%s|%s|%s|', identity, evicted_keys(), lag)
end

-- may_count_time returns false for a master behind Sentinel that has no replica, since its old master may still vote.
local function may_count_time()
  return not behind_sentinel or count_replicas(0).following > 0
end

-- describe_writes returns a text that differs after any later write to the server, or nil if there is no such text.
local function describe_writes(now)
  local persistence = read_info('persistence')
  local changes = string.match(persistence, '\nrdb_changes_since_last_save:(%d+)')
  local saved_at = string.match(persistence, '\nrdb_last_save_time:(%d+)')
  -- A save resets the count of changes. Another one in the same second would leave its time as it is too.
  if not changes or not saved_at or now < (saved_at + 1) * 1000 + coarse_clock_delay then
    return nil
  end
  return changes .. ',' .. saved_at
end

-- check_client_record returns the watch record that a client has kept, or '' if that is void.
local function check_client_record(client_record, now)
  local record, writes, expiry = string.match(client_record, '^(.*)@(.*)@(%d+)$')
  if not record or now > expiry + 0 or writes ~= describe_writes(now) then
    return ''
  end
  return record
end

-- read_watch_start returns when the watch of this data began, by the node's clock and by that of a client. If no watch
-- is running, it returns now and client_now.
local function read_watch_start(key, client_record, name, now, client_now)
  local record = redis.call('GET', key) or check_client_record(client_record, now)
  local recorded_name, start, client_start = string.match(record, '^(new|.*|)(%d+)|(%d+)$')
  if recorded_name ~= name or start + 0 > now or not may_count_time() then
    return now, client_now
  end
  return start + 0, client_start
end

-- must_stay_empty returns true if the database has no key but the given one, except in a cluster. A witness is another
-- key, and a refused SCAN counts as one, so the server keeps the record then.
local function must_stay_empty(key)
  if in_cluster then
    return false
  end
  local cursor, keys = unpack(redis.pcall('SCAN', '0', 'COUNT', 100))
  return cursor == '0' and (#keys == 0 or #keys == 1 and keys[1] == key)
end

-- continue_watch stores the watch record, or returns it for the client to keep. It leaves an identity record alone,
-- whose epoch an operator has deleted.
local function continue_watch(key, name, start, client_start, now)
  local stored = redis.call('GET', key)
  if stored and not string.find(stored, '^new|') then
    return nil
  end
  local record = string.format('%s%.0f|%s', name, start, client_start)
  local counts_time = may_count_time()
  -- A refusal of either write costs only the head start.
  if counts_time and not must_stay_empty(key) then
    redis.pcall('SET', key, record, 'PX', watch_life)
    return nil
  end
  if stored then
    redis.pcall('DEL', key)
  end
  local writes = counts_time and describe_writes(now)
  if not writes then
    return nil
  end
  return string.format('%s@%s@%.0f', record, writes, now + watch_life)
end
