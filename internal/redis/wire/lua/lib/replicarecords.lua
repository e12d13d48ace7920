-- This file reads and writes the two records of a master behind Sentinel; see replicas.lua. Each begins with the
-- identity of the data, so that a promoted replica does not take those of its old master for its own. Times are in
-- ms, by the node's clock.

local follow_key = namespace .. '${follow_key}'

-- read_sentinel_record returns the Sentinel record of the data with this identity as a table, or nil:
--   replicas  the number of replicas that the master expects
--   lag       the longest time for which any client may keep using the master after its replicas have left
--
-- The record takes the place of the identity record, as identity|replicas|lag. Older clients read and write
-- it too, with a longer lag. identity may be a pattern.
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
