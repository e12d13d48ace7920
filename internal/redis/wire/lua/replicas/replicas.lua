-- This file is the part of check_vote for a master behind Sentinel (R9).
--
-- Such a master votes while one replica follows it, and at most one is missing. A successor that votes has
-- taken two servers from the old master: itself and its first replica. So the old master has stopped within
-- silence_limit, and the quarantine of the successor covers that time.
--
-- The master keeps a Sentinel record and a follow record. Each begins with the identity of the data, so that a promoted
-- replica does not take those of its old master for its own. Times are in ms, by the node's clock.

local follow_key = namespace .. '${follow_key}'

-- read_sentinel_record returns the Sentinel record of the data with this identity as a table, or nil:
--   replicas  the number of replicas that the master expects
--   lag       the longest time for which any client may keep using the master after its replicas have left
--
-- The record takes the place of the identity record, as identity|replicas|lag. Format 2 has a
-- longer lag there. identity may be a pattern.
local function read_sentinel_record(identity)
  local replicas, lag = string.match(redis.call('GET', identity_key) or '', '^' .. identity .. '|(%d+)|(%d+)$')
  return replicas and {replicas = replicas + 0, lag = lag + 0}
end

local function write_sentinel_record(identity, sentinel)
  redis.call('SET', identity_key, string.format('%s|%.0f|%.0f', identity, sentinel.replicas, sentinel.lag))
end

-- read_follow_record returns the follow record of the data with this identity as a table, or nil:
--   checked_at       when a script last found enough replicas attached, or 0 if one has found too few since
--   min_offset       the replication offset that a replica must have acknowledged to count as following
--   followed_at      when enough replicas last followed, or when a new master's quarantine began with one; else 0
--   syncs            how often a replica had connected by then
--   commands         how many commands the server had run by then, or unreachable_count after CONFIG RESETSTAT
--   short_since      since when scripts have seen without a pause that one replica is missing, or 0
--   old_masters_lag  the lag in the Sentinel record of the master before this one
--   loading          the addresses of the replicas that lacked their copy at followed_at, between spaces
--
-- Its second result is true if the key has the record of other data.
local function read_follow_record(identity)
  local text = redis.call('GET', follow_key)
  local pattern = '^' .. identity .. '|(%d+)|(%d+)|(%d+)|(%d+)|(%d+)|(%d+)|(%d+)|(.*)$'
  local checked_at, min_offset, followed_at, syncs, commands, short_since, old_masters_lag, loading =
    string.match(text or '', pattern)
  if not checked_at then
    return nil, text and true
  end
  -- Adding 0 parses a number once, and tonumber would parse it twice.
  return {
    checked_at = checked_at + 0,
    min_offset = min_offset + 0,
    followed_at = followed_at + 0,
    syncs = syncs + 0,
    commands = commands + 0,
    short_since = short_since + 0,
    old_masters_lag = old_masters_lag + 0,
    loading = loading,
  }
end

local function write_follow_record(identity, follow)
  local text = string.format('%s|%.0f|%.0f|%.0f|%.0f|%.0f|%.0f|%.0f|%s', identity,
    follow.checked_at, follow.min_offset, follow.followed_at, follow.syncs, follow.commands, follow.short_since,
    follow.old_masters_lag, follow.loading)
  -- A node at its maxmemory refuses SET as the first write of a script, but allows it after a DEL.
  redis.call('DEL', follow_key)
  redis.call('SET', follow_key, text)
end

-- silence_limit is how long in ms a replica may be silent and still follow. INFO gives a lag in whole seconds,
-- so that is a lag of at most 2.
local silence_limit = 3000
-- lowest_lag is the lag in seconds that INFO may give for a replica that has just acknowledged. The server notes that
-- time by its precise clock, but takes the present from a coarse one, which reaches each second some ms later. A lag
-- below this means that the clock was set back, and so does not tell how long the replica has been silent.
local lowest_lag = -1
-- record_interval is how old in ms checked_at or followed_at must be for a routine write of the follow record.
local record_interval = 500
-- time_to_forget is how long in ms a single replica must be missing until it is no longer expected.
local time_to_forget = 300000
-- unreachable_count is more commands than any server runs.
local unreachable_count = 2 ^ 53

-- count_replicas returns a table with three counts of the replicas that are not silent:
--   attached   all, including those that still load their copy and so have acknowledged nothing
--   online     those that have loaded their copy
--   following  those that have also acknowledged min_offset
-- Its field loading lists the addresses of those that are attached, but not online.
--
-- The server calls a replica online as soon as it has sent the copy, which may take minutes to load or never
-- arrive. The offset of that replica is 0. So is that of any replica in a group without a write so far, for
-- which min_offset is 0.
--
-- It counts addresses, because a replica that came back is listed twice until its old connection times out.
-- It skips backups by redis-cli --rdb, which have no port.
--
-- With Valkey's dual-channel replication, a replica that waits for its copy is listed only by its RDB channel.
-- That channel counts only on a new master, on which no replica has been online yet. It shows no lag during a
-- partition, so it could otherwise let a deposed master renew locks. It also counts only if no other connection does,
-- because its address may differ from that of the main channel (replica-announce-ip).
local function count_replicas(min_offset, is_new_master)
  local info = read_info('replication')
  -- stages has, by address, how far the best connection of a replica has come.
  local stages = {}
  local rdb_channel_address
  local is_attached, is_online, is_following = 1, 2, 3
  local replica_line = '^ip=([^,]+,port=[1-9]%d*),state=([%w_]+),offset=(%d+),lag=(%-?%d+)([^\r\n]*)'
  -- A plain search finds each line, because gmatch would try the pattern at every byte of the text.
  local at = string.find(info, 'ip=', 1, true)
  while at do
    local address, state, offset, lag_seconds, rest = string.match(info, replica_line, at)
    local was_heard = address and lag_seconds + 0 >= lowest_lag and lag_seconds * 1000 < silence_limit
    if was_heard and not string.find(rest, 'type=rdb-channel', 1, true) then
      local stage = is_attached
      if state == 'online' and offset + 0 >= min_offset then
        stage = is_following
      elseif state == 'online' and offset ~= '0' then
        stage = is_online
      end
      if stage > (stages[address] or 0) then
        stages[address] = stage
      end
    elseif was_heard and is_new_master then
      rdb_channel_address = address
    end
    at = string.find(info, 'ip=', at + 1, true)
  end
  if rdb_channel_address and not next(stages) then
    stages[rdb_channel_address] = is_attached
  end
  local count = {attached = 0, online = 0, following = 0, loading = {}}
  for address, stage in next, stages do
    count.attached = count.attached + 1
    if stage == is_attached then
      table.insert(count.loading, address)
    else
      count.online = count.online + 1
    end
    if stage == is_following then
      count.following = count.following + 1
    end
  end
  return count
end

-- needed_replicas returns how many replicas must follow a master that has this Sentinel record.
local function needed_replicas(sentinel)
  return math.max(1, sentinel.replicas - 1)
end

-- count_syncs returns how often a replica has connected to this server.
local function count_syncs()
  local full, partial = string.match(read_info('stats'), 'sync_full:(%d+)%s+sync_partial_ok:(%d+)')
  return (full or 0) + (partial or 0)
end

-- count_commands returns how many commands this server has run. Like count_syncs, it begins anew after CONFIG RESETSTAT.
local function count_commands()
  return tonumber(string.match(read_info('stats'), 'total_commands_processed:(%d+)') or 0)
end

-- next_offset returns an offset that no replica can have acknowledged yet. The next write reaches it.
local function next_offset()
  return string.match(read_info('replication'), 'master_repl_offset:(%d+)') + 1
end

-- new_follow_record returns the follow record of a master whose replicas are watched from now on.
--
-- Only a new master may renew locks merely because a replica is attached. Any other may have been frozen and replaced.
-- Its replicas then show no lag if they await their copy, or if their acknowledgements have waited in its sockets.
local function new_follow_record(sentinel, now, old_masters_lag)
  local is_new_master = sentinel.replicas == 0
  local count = count_replicas(1, is_new_master)
  local has_first_replica = is_new_master and count.attached > 0
  return {
    checked_at = 0,
    min_offset = 0,
    followed_at = has_first_replica and now or 0,
    syncs = count_syncs(),
    commands = count_commands(),
    short_since = 0,
    old_masters_lag = old_masters_lag,
    loading = table.concat(count.loading, ' '),
  }
end

-- count_still_loading returns how many replicas have been loading their copy since followed_at.
local function count_still_loading(count, follow)
  local still_loading = 0
  for _, address in ipairs(count.loading) do
    if string.find(' ' .. follow.loading .. ' ', ' ' .. address .. ' ', 1, true) then
      still_loading = still_loading + 1
    end
  end
  return still_loading
end

-- has_had_break returns true if so many replicas may have been away that they could have let another master
-- vote. That is ruled out if they followed a moment ago, or if enough of them have never connected anew.
local function has_had_break(epoch, follow, now, attached, needed)
  -- As the quarantine began they were only attached, and may have been cut off during their copy long before.
  local have_followed = follow.followed_at ~= epoch.admitted
  if have_followed and math.abs(now - follow.followed_at) <= silence_limit then
    return false
  end
  local connected = count_syncs() - follow.syncs
  -- After CONFIG RESETSTAT, returning replicas often bring the count of syncs back to its old value. The count of
  -- commands takes far longer to get there.
  local was_reset = connected < 0 or count_commands() < follow.commands
  return was_reset or attached - connected < needed
end

-- update_replica_count expects each replica that is online, and forgets one that has been missing for long. One of
-- two is never forgotten, since the master needs just one either way.
local function update_replica_count(sentinel, follow, now, online)
  local is_overdue = follow.short_since > 0 and now - follow.short_since > time_to_forget
  if online >= sentinel.replicas or is_overdue and sentinel.replicas > 2 then
    sentinel.replicas = online
    follow.short_since = 0
  elseif follow.short_since == 0 then
    follow.short_since = now
  end
end

-- distrust_acknowledgements makes the next script demand a new acknowledgement, whatever the clock says by then.
-- If that were set back to the time when the replicas left, their last ones would look fresh again.
local function distrust_acknowledgements(identity, follow)
  if follow.checked_at ~= 0 then
    follow.checked_at = 0
    -- The write fails under min-replicas-to-write, which stops the master anyway.
    pcall(write_follow_record, identity, follow)
  end
end

-- remember_reset keeps a CONFIG RESETSTAT known to has_had_break, however many commands the server runs until its
-- replicas return.
local function remember_reset(identity, follow)
  if follow.commands ~= unreachable_count and count_commands() < follow.commands then
    follow.commands = unreachable_count
    -- Under min-replicas-to-write this write fails until the replicas are back, so the reset may still go unnoticed.
    pcall(write_follow_record, identity, follow)
  end
end

-- check_replicas returns nil if the replicas let this master vote, and otherwise an abstention:
--   {'alone'}        no replica is attached
--   {'missing'}      two replicas or more are missing
--   {'new'}          the replicas are back after a break: start a quarantine
--   {'attached'}     a new master's quarantine has just begun, and no replica has acknowledged anything since
--   {'syncing'}      too few replicas have their copy
--   {'unconfirmed'}  no script has run for a time, and the replicas have not acknowledged anything since
local function check_replicas(epoch)
  local sentinel = read_sentinel_record(epoch.identity)
  if not sentinel and not behind_sentinel then
    return nil
  end
  local follow, has_other_masters_record = read_follow_record(epoch.identity)
  if not sentinel and has_other_masters_record then
    -- A client that knows of no Sentinel has admitted this master, with no lag.
    return {'new'}
  end
  local now = read_clock_ms()
  sentinel = sentinel or {replicas = 0, lag = ${replica_lag}}
  follow = follow or new_follow_record(sentinel, now, sentinel.lag)

  local unchecked_for = math.abs(now - follow.checked_at)
  if unchecked_for > silence_limit then
    -- The replica that was missing may have been back meanwhile, and another may be missing now.
    follow.short_since = 0
    -- The server may have been frozen and replaced. It then reads acknowledgements that have waited in its
    -- sockets, and takes them for new ones. Only that of a later write proves that a replica still follows.
    follow.min_offset = next_offset()
  end
  local count = count_replicas(follow.min_offset, sentinel.replicas == 0)
  local needed = needed_replicas(sentinel)
  local is_followed = count.following >= needed
  -- A replica that is cut off while it gets its copy shows no lag, so it does not prove that it has stayed. That
  -- matters only once others follow. A quarantine that began earlier would let a deposed master renew locks.
  local may_have_left = is_followed and count_still_loading(count, follow) or 0
  if count.attached < needed then
    distrust_acknowledgements(epoch.identity, follow)
    remember_reset(epoch.identity, follow)
    return {count.attached == 0 and 'alone' or 'missing'}
  elseif has_had_break(epoch, follow, now, count.attached - may_have_left, needed) then
    return {'new'}
  end

  -- On an idle master, the first script updates only checked_at. If that postponed the update of followed_at, a
  -- short-lived client would exit first, and has_had_break would add up the reconnects of all idle periods.
  local is_confirmation_due = is_followed and math.abs(now - follow.followed_at) >= record_interval
  local must_record = is_confirmation_due or unchecked_for >= record_interval or count.online > sentinel.replicas
  if must_record and is_followed then
    follow.followed_at = now
    follow.syncs = count_syncs()
    follow.commands = count_commands()
    follow.loading = table.concat(count.loading, ' ')
    update_replica_count(sentinel, follow, now, count.online)
    if follow.min_offset == 0 and count_replicas(1).following >= needed then
      -- The group has had its first write, so an offset of 0 is no acknowledgement from now on.
      follow.min_offset = 1
    end
  elseif must_record then
    sentinel.replicas = math.max(sentinel.replicas, count.online)
  end
  if must_record then
    follow.checked_at = now
    write_follow_record(epoch.identity, follow)
    write_sentinel_record(epoch.identity, sentinel)
  end

  -- Format 3 has followed_at on any master with attached replicas, including those that await their copy.
  local may_be_in_contact = sentinel.replicas == 0 or count.online >= needed
  if is_followed then
    return nil
  elseif may_be_in_contact and follow.followed_at == epoch.admitted and now < epoch.admitted + ${replica_lag} then
    return {'attached'}
  elseif count.online < needed then
    return {'syncing'}
  end
  return {'unconfirmed'}
end
