-- Scripts that hand permits off, or look for those, include this file (R13). A poll cannot read all
-- slots of a large semaphore. So each agent of one has a sorted set with the keys that it was handed, and
-- the time of the handoff in ms as the score.

-- max_handed_read equals MaxSlotsReadDirectly in package protocol.
local max_handed_read = 100

-- record_handed_key records that a permit with a TTL in ms is handed to an agent.
local function record_handed_key(queue, agent, slots, key, ttl, now)
  if slots > max_handed_read then
    redis.call('ZADD', queue .. ':' .. agent, now, key)
    redis.call('PEXPIRE', queue .. ':' .. agent, ttl)
  end
end

-- last_handed_keys returns the keys that were last handed to an agent. They may have other holders by now.
local function last_handed_keys(queue, agent)
  return redis.call('ZREVRANGE', queue .. ':' .. agent, '0', max_handed_read - 1)
end
