-- Raise the name's counter to the token that the quorum agreed on, if the key still
-- holds the value. (R10, the write-back)
-- KEYS[1]  the lock's key       KEYS[2]  counters       KEYS[3]  epoch
-- ARGV[1]  the holder's value   ARGV[2]  the name's counter   ARGV[3]  token
-- ARGV[4]  the lag, see doubled
-- Reply    1 if the counter is at least the token now, 0 if the key did not hold the
--          value, or the reply of doubled
if not holds(KEYS[1], ARGV[1]) then
  return 0
end
local no = doubled(KEYS[3], ARGV[4], left_of(KEYS[1], ARGV[1]) or redis.call('PTTL', KEYS[1]))
if no then
  return no
end
though_full(KEYS[1])
redis.call('ZADD', KEYS[2], 'GT', ARGV[3], ARGV[2])
return 1
