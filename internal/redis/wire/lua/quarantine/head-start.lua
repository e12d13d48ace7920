-- This file is a part of start-quarantine.lua. It gives the quarantine of a new node a head start (R9).
--
-- A node without an epoch grants nothing, just as one in quarantine. So the time for which clients have watched it in
-- that state counts towards the quarantine that the first lock starts. Writing the epoch at once would be simpler, but
-- Bootstrap would then refuse the node, and a client that never locks would fix the MaxTTL and N of the fleet.
--
-- The watch record is new|identity|evicted_keys|lag|start|client's start. The last two are the time in ms at which the
-- watch began, by the node's clock and by that of a client. The record must not outlive an epoch that comes and goes
-- between two checks. So it takes the place of the identity record, which every client overwrites with an epoch.

-- watch_life is how long in ms the record outlives a check. Without checks nobody would notice that replicas have left.
local watch_life = silence_limit

-- name_watch returns the beginning of the watch record. It has all that would restart a quarantine by changing.
local function name_watch(identity, lag)
  return string.format('new|%s|%s|%s|', identity, evicted_keys(), lag)
end

-- may_count_time returns false for a master behind Sentinel that has no replica, since its old master may still vote.
local function may_count_time()
  return not behind_sentinel or count_replicas(0).following > 0
end

-- read_watch_start returns when the watch of this data began, by the node's clock and by that of a client. If no watch
-- is running, it returns now and client_now.
local function read_watch_start(key, name, now, client_now)
  local record = redis.call('GET', key) or ''
  local recorded_name, start, client_start = string.match(record, '^(new|.*|)(%d+)|(%d+)$')
  if recorded_name ~= name or start + 0 > now or not may_count_time() then
    return now, client_now
  end
  return start + 0, client_start
end

-- continue_watch stores the watch record. It leaves an identity record alone, whose epoch an operator has deleted.
local function continue_watch(key, name, start, client_start)
  local stored = redis.call('GET', key)
  if stored and not string.find(stored, '^new|') then
    return
  end
  -- A refusal of either write costs only the head start.
  if may_count_time() then
    redis.pcall('SET', key, string.format('%s%.0f|%s', name, start, client_start), 'PX', watch_life)
  elseif stored then
    redis.pcall('DEL', key)
  end
end
