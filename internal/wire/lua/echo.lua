-- Send a text to a channel, to find out which subscriptions lead to this server. (R8)
-- KEYS[1]  epoch, which is not used
-- ARGV[1]  channel   ARGV[2]  text
-- Reply    1 if somebody listens there, else 0
return redis.call('PUBLISH', ARGV[1], ARGV[2]) > 0 and 1 or 0
