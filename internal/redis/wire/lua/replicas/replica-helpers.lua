-- This file has what other scripts need of replicas.lua besides check_replicas. It stands apart so that the fast path
-- of an acquire need not define it.

local replica_reasons = {alone = true, missing = true, attached = true, syncing = true, unconfirmed = true}

-- is_about_replicas returns true for an abstention that ends when enough replicas follow.
local function is_about_replicas(abstention)
  return replica_reasons[abstention[1]] == true
end

-- count_replicas_for_operator returns the counts of count_replicas without demanding a new acknowledgement. As in
-- check_replicas, a replica at offset 0 still loads its copy once the group has had a write.
local function count_replicas_for_operator(identity)
  local follow = read_follow_record(identity)
  local sentinel = read_sentinel_record(identity)
  local is_new_master = not sentinel or sentinel.replicas == 0
  return count_replicas(follow and math.min(follow.min_offset, 1) or 0, is_new_master)
end

-- restart_follow_record begins a new follow record with a quarantine that begins now. It returns the lag which
-- that quarantine needs for the clients of the old master, or 0 if the node is not behind Sentinel. old_sentinel
-- is the Sentinel record as it was replicated, or nil.
local function restart_follow_record(identity, now, old_sentinel)
  local sentinel = read_sentinel_record(identity)
  if not sentinel then
    return 0
  end
  local old_follow = read_follow_record(identity)
  local lag = math.max(sentinel.lag, old_sentinel and old_sentinel.lag or 0, old_follow and old_follow.old_masters_lag or 0)
  write_follow_record(identity, new_follow_record(sentinel, now, lag))
  return lag
end

-- vouch_for_replicas begins a new follow record, because an operator says that the master has not been replaced.
local function vouch_for_replicas(identity, now)
  local sentinel = read_sentinel_record(identity)
  if sentinel then
    sentinel.replicas = math.max(sentinel.replicas, count_replicas(0).online)
    write_sentinel_record(identity, sentinel)
    local follow = new_follow_record(sentinel, now, 0)
    follow.checked_at = now
    write_follow_record(identity, follow)
  end
end

-- longest_lag returns the lag of this client, or that of the old master's clients if it is longer.
local function longest_lag(epoch, lag)
  local follow = behind_sentinel and read_follow_record(epoch.identity)
  return math.max(lag, follow and follow.old_masters_lag or 0)
end
