-- This script publishes a text, so that a client finds out which of its subscriptions lead to this
-- server (R8).
--
-- KEYS[1]     the epoch, which is not read
-- ARGV[1]     the channel
-- ARGV[2]     the text
-- Result      1 if anybody is subscribed to the channel on this server, else 0; or an error of Redis

local receivers = publish_on(ARGV[1], ARGV[2])
if type(receivers) ~= 'number' then
  return receivers
end
return receivers > 0 and 1 or 0
