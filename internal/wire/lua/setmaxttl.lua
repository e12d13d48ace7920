-- Give the node another MaxTTL, because an operator says so. (R9)
-- KEYS[1]  epoch   KEYS[2]  counters
-- ARGV[1]  MaxTTL in ms   ARGV[2]  N   ARGV[3]  eviction, see evictions.lua
-- Reply    the MaxTTL before, 0 without an epoch, or {'config', …} as guard
local id, old, n, rest = string.match(redis.call('GET', KEYS[1]) or '', '^(%x+)|(%d+)|(%d+)|(.*)$')
if not id then
  return 0 -- it learns from the others
elseif n ~= ARGV[2] then
  return {'config', old, n}
end
redis.call('DEL', KEYS[2] .. ':') -- so that a full node allows the other writes: see though_full in readers.lua
if tonumber(old) > tonumber(ARGV[1]) then
  in_use(old, ARGV[3])
end
redis.call('SET', KEYS[1], table.concat({id, ARGV[1], n, rest}, '|'))
return tonumber(old)
