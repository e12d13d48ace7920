-- This script runs the commands of an acquisition in forms that change nothing. It fails with the server's error if
-- the server would reject an acquisition, for example because its memory is full or the user lacks a permission (R7).
-- Only guard may write, and only to the restart guard's own records, as it does in the periodic check.
--
-- KEYS[1]     the key of a lock, which may exist and may have any type
-- KEYS[2…3]   the epoch and the counters, with guard or fencing
-- ARGV[1]     '1' with fencing, else ''
-- ARGV[2]     the fleet's MaxTTL as the client knows it, or '' without the guard
-- ARGV[3]     the number of nodes
-- ARGV[4]     the eviction state; see evictions.lua
-- Result      1, or the abstention that guard returns

local key = KEYS[1]
-- No key expires while a script runs, so the condition of SET is never met.
local is_missing = redis.call('PTTL', key) == -2
local unmet_condition = is_missing and 'XX' or 'NX'
-- A server checks its memory only for the first write of a script, so SET must come first.
redis.call('SET', key, '', unmet_condition, 'PX', 1)
if ARGV[1] ~= '' then
  redis.call('TIME')
  redis.call('ZADD', KEYS[3], 'XX', 'GT', 0, '')
  redis.call('ZSCORE', KEYS[3], '')
end
local abstention = guard(KEYS[2], ARGV[2], ARGV[3], ARGV[4])
return abstention or 1
