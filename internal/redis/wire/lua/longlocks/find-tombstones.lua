-- This script finds out whether values have a tombstone on this node (R19); see long-lock-list.lua. A tombstone
-- counts even if the node does not vote.
--
-- KEYS[1…n]   the keys of the locks
-- ARGV[1…n]   their values
-- Result      a list with one of these for each lock: 1 if the value was released; 2 if a ForceUnlock
--               has deleted it; else 0

local now = read_clock_ms()

local function has_tombstone(tombstone)
  return tonumber(redis.call('ZSCORE', tombstones_key, tombstone) or 0) >= now
end

local replies = {}
for i, key in ipairs(KEYS) do
  local tombstone = tombstone_of(list_entry(key, ARGV[i]))
  if has_tombstone(tombstone .. released_mark) then
    replies[i] = 1
  elseif has_tombstone(tombstone .. forced_mark) then
    replies[i] = 2
  else
    replies[i] = 0
  end
end
return replies, 'list'
