-- What another node has to know about this one to catch up. (R9, R10)
-- KEYS[1]  epoch   KEYS[2]  counters
-- Reply    {1 if this node has caught up itself, highest counter, now in µs, MaxTTL,
--          the longest TTL of a lock here}
-- A replica counts as not caught up, although it has the epoch and the counters of its
-- master. A master whose replicas may follow another one does not answer, see kept: its
-- counters may be old. A node that has evicted keys counts as not caught up: it may have had
-- a policy that evicts counters too.
local info = redis.call('INFO', 'replication')
local id = string.match(info, 'master_replid:(%x+)')
local was, max_ttl, floor = string.match(redis.call('GET', KEYS[1]) or '', '^(%x+)|(%d+)|.*|(%d*)$')
local top = redis.call('ZREVRANGE', KEYS[2], 0, 0, 'WITHSCORES')
local time = redis.call('TIME')
local ready = string.find(info, 'role:master', 1, true) and was == id and floor ~= '' and not evicted_since_epoch('')
if ready and not kept(info) then
  return {'alone'}
elseif ready then
  redis.call('ZREM', KEYS[2], '') -- there is no such member: this fails if the node takes no writes
end
local mark = math.max(tonumber(top[2] or 0), ready and tonumber(floor) or 0)
return {ready and 1 or 0, string.format('%.0f', mark), string.format('%.0f', time[1] * 1000000 + time[2]),
  tonumber(max_ttl or 0), longest(max_ttl or 0)}
