-- Does the node still have the data that its epoch was made for? (R9)
-- KEYS[1]  epoch
-- ARGV[1]  '1' if the node has been part of the fleet   ARGV[2]  eviction, see evictions.lua
-- Reply    as that of admit.lua, or {'new'}, {'evicted'} or {'behind'} as guard
local id = string.match(redis.call('INFO', 'replication'), 'master_replid:(%x+)')
local was, max_ttl, admitted, wait, floor = string.match(redis.call('GET', KEYS[1]) or '', '^(%x+)|(%d+)|%d+|(%d+)|(%d+)|(%d*)$')
if was == id then
  local time = redis.call('TIME')
  local now = time[1] * 1000 + time[2] / 1000
  if floor == '' and now < tonumber(admitted) then
    return {'new'}
  elseif evicted_since_epoch(ARGV[2]) then
    return {'evicted'}
  end
  return floor == '' and now >= admitted + wait and {'behind'} or {tonumber(max_ttl), floor == '' and 0 or 1, longest(max_ttl)}
end
if was or ARGV[1] == '1' then
  return {'new'}
end
return {0, 0, 0}
