-- This script checks whether a node votes (R9). Clients run it once a second, so it also removes the entries and
-- tombstones of long locks and placeholders that have expired, and the entries of some that were deleted by hand.
--
-- KEYS[1]     the epoch
-- ARGV[1]     '1' if a missing epoch means that the node has lost its data
-- ARGV[2]     the eviction state; see evictions.lua
-- ARGV[3]     the number of nodes
-- Result      what report_status returns if the node votes or its quarantine runs; {0, 0, 0, 0} for a node
--               that may be new; else the abstention of check_vote

-- sees_eviction_count returns true if scripts can read the server's count of evictions.
local function sees_eviction_count()
  local allowed, stats = pcall(read_info, 'stats')
  return allowed and string.find(stats, '\nevicted_keys:', 1, true) ~= nil
end

local abstention, epoch = check_vote(KEYS[1], ARGV[3], ARGV[2], true)
local reason = abstention and abstention[1]
if reason == 'new' and not epoch and ARGV[1] ~= '1' then
  return {0, 0, 0, 0}
elseif abstention and reason ~= 'quarantine' then
  return abstention
end
record_received_bytes(epoch.identity)
-- Formats 1, 2 and 3 have the floor only in the epoch, which may be evicted or deleted. A failure is ignored,
-- because a node that refuses writes must still report its status.
keep_floor(epoch, redis.pcall)
-- Usually none of these sets exists, and one command shows that.
if redis.pcall('EXISTS', long_locks_key, placeholders_key, tombstones_key) == 0 then
  return report_status(abstention, epoch, false)
end
purge_expired(tombstones_key, 1000)
-- With a witness the script sees no count, and a client notices an eviction only later.
local checks_lists = not abstention and ARGV[2] ~= '' and sees_eviction_count()
for _, list_key in ipairs({long_locks_key, placeholders_key}) do
  purge_expired(list_key, 1000)
  if checks_lists then
    -- A failure is ignored, because the user may lack the right to the library's other keys.
    pcall(list_checks().unlist_deleted_locks, list_key)
  end
end
return report_status(abstention, epoch, has_placeholders())
