-- This file publishes on a channel (R13). queue.lua formats the messages.

-- publish_on sends a text on a channel. It returns the number of subscribers on this server, or an
-- error. In a cluster, PUBLISH would go to every server, so it serves only where SPUBLISH is unknown.
local function publish_on(channel, text)
  if in_cluster then
    local receivers = redis.pcall('SPUBLISH', channel, text)
    if type(receivers) == 'number' or not string.find(receivers.err, 'nknown') then
      return receivers
    end
  end
  return redis.pcall('PUBLISH', channel, text)
end
