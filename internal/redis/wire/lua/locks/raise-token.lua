-- This script raises the counter of a key to the token on which the majority has agreed, if the key
-- still holds the value (R10).
--
-- KEYS[1]     the key of the lock
-- KEYS[2]     the counters
-- KEYS[3]     the epoch
-- ARGV[1]     the holder's value
-- ARGV[2]     the number of the key's counter
-- ARGV[3]     the token
-- ARGV[4]     the failover lag in ms, or '' for a node without replicas
-- ARGV[5]     the number of nodes
-- Result      1 if the counter is at least the token now; 0 if the key does not hold the value;
--             or the abstention that check_old_master returns

if not holds_key(KEYS[1], ARGV[1]) then
  return 0
end
local function vote()
  return check_vote(KEYS[3], ARGV[5], '')
end
local left = reader_time_left(KEYS[1], ARGV[1]) or redis.call('PTTL', KEYS[1])
local abstention = check_old_master(vote, ARGV[4], left, '')
if abstention then
  return abstention
end
allow_writes_when_full(KEYS[1])
redis.call('ZADD', KEYS[2], 'GT', ARGV[3], ARGV[2])
return 1
