-- Acquire every key for its value, or none of them. The guard is checked in the same
-- step as the grant, as in acquire.lua. (R9)
-- KEYS[1…n]  the locks' keys, all different, then, with guard or fencing:
-- KEYS[n+1]  epoch              KEYS[n+2]  counters
-- ARGV[1]  TTL in ms            ARGV[2]  '1' with fencing, else ''
-- ARGV[3]  the guess for guard, or '' without it      ARGV[4]  N
-- ARGV[5]  eviction, see evictions.lua                ARGV[6]  the proposal in µs
-- ARGV[7]  see Standing in node.go
-- ARGV[8…7+n]  the value for each key
-- ARGV[8+n…]   the counters of the names, without repetitions: names may share one
-- Reply    one of:
--          one token for all keys (0 without fencing) if every key holds its value
--          now. That is also so if some did before: a lost reply makes clients
--          repeat the request;
--          {PTTL, value, i} of the holder of KEYS[i], or {-2, '', i} if that key is left
--          to a waiter; an error of Redis; or the reply of guard
local fencing = ARGV[2] ~= ''
local n = #KEYS
if fencing or ARGV[3] ~= '' then
  n = n - 2
end
local no, floor = guard(KEYS[n + 1], ARGV[3], ARGV[4], ARGV[1], ARGV[5])
if no then
  return no
end
local free = {}
local any = redis.call('EXISTS', unpack(KEYS, 1, n)) > 0 -- usually none exists, and one call shows that
for i = 1, n do
  local holder = any and redis.pcall('GET', KEYS[i])
  if type(holder) == 'table' then -- a key of another type
    return redis.error_reply(holder.err .. ' (' .. KEYS[i] .. ')')
  end
  if holder and holder ~= ARGV[7 + i] then
    return {redis.call('PTTL', KEYS[i]), holder, i}
  end
  free[i] = not holder
end
if not any and yields(ARGV[7], n) then
  for i = 1, n do
    if queue_functions().promised(KEYS[i], ARGV[7]) then
      return {-2, '', i}
    end
  end
end
for i = 1, n do
  if free[i] then
    redis.call('SET', KEYS[i], ARGV[7 + i], 'PX', ARGV[1])
  end
end
if not fencing then
  return 0
end
-- bring raises all counters to p, as raise does for one. It returns true if all of them
-- were below p.
local function bring(p)
  local scores, text = {}, string.format('%.0f', p)
  for i = 8 + n, #ARGV do
    scores[#scores + 1] = text
    scores[#scores + 1] = ARGV[i]
  end
  return redis.call('ZADD', KEYS[n + 2], 'GT', 'CH', unpack(scores)) == #scores / 2
end
local p = math.min(tonumber(ARGV[6]), cap())
if p > floor and bring(p) then
  return p
end
p = math.max(p, floor + 1)
for i = 8 + n, #ARGV do
  p = math.max(p, (redis.call('ZSCORE', KEYS[n + 2], ARGV[i]) or 0) + 1)
end
bring(p)
return p
