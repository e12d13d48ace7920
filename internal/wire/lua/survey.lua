-- Examine a node before Bootstrap. (R9)
-- KEYS[1]  epoch   KEYS[2]  counters
-- ARGV[1]  pattern of lock keys   ARGV[2]  N
-- ARGV[3]  where to go on in the keys, or '' to begin
-- Reply    {identity, state, now in µs}. state is
--          'replica'  the node is not a master
--          'valid'    the node has an epoch, and may vote for this client
--          'epoch'    the node has an epoch, but may not vote for this client. With
--                     these two, a fourth part is its MaxTTL
--          'keys'     no epoch, but counters, or keys that may be locks
--          'blank'    none of these
--          'more'     none of these so far: there are more keys. A fourth part says where to
--                     go on. So a large database is read in steps, and serves others too
local info = redis.call('INFO', 'replication')
local id = string.match(info, 'master_replid:(%x+)')
local time = redis.call('TIME')
local now = string.format('%.0f', time[1] * 1000000 + time[2])
if not string.find(info, 'role:master', 1, true) then
  return {id, 'replica', now}
end
local epoch = redis.call('GET', KEYS[1])
if epoch then
  local was, max_ttl, n, admitted, wait, floor = string.match(epoch, '^(%x+)|(%d+)|(%d+)|(%d+)|(%d+)|(%d*)$')
  local valid = was == id and n == ARGV[2] and (floor ~= '' or now / 1000 >= admitted + wait)
  return {id, valid and 'valid' or 'epoch', now, tonumber(max_ttl or 0)}
end
if redis.call('EXISTS', KEYS[2]) == 1 and redis.pcall('ZREVRANGE', KEYS[2], 0, 0)[1] ~= '${quarantine_start}' then -- pcall: the right is needed after a restart only
  return {id, 'keys', now}
end
-- These keys stay when an operator deletes the epoch, and are no locks.
local ours = {['${identity_key}'] = true, ['${ttls_key}'] = true, ['${evictions_key}'] = true, [KEYS[2]] = true}
local cursor = string.match(ARGV[3], '^' .. id .. ' (%d+)$') or '0' -- from the beginning if the data is other data now
for _ = 1, 10 do
  local page = redis.call('SCAN', cursor, 'MATCH', ARGV[1], 'COUNT', 1000)
  for _, key in ipairs(page[2]) do
    if not ours[key] then
      return {id, 'keys', now}
    end
  end
  cursor = page[1]
  if cursor == '0' then
    return {id, 'blank', now}
  end
end
return {id, 'more', now, id .. ' ' .. cursor}
