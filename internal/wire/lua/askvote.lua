-- This script tells an operator whether a node votes, and changes nothing.
--
-- KEYS[1]     the epoch
-- ARGV[1]     the number of nodes
-- ARGV[2]     the eviction state; see evictions.lua
-- Result      1, or the abstention of check_vote

return check_vote(KEYS[1], ARGV[1], ARGV[2], true) or 1
