-- This script acquires every key for its value, or none of them. The guard is checked in the same step
-- as the grant (R9).
--
-- KEYS[1…n]   the keys of the locks, all different
-- KEYS[n+1…]  the epoch and the counters, with guard or fencing
-- ARGV[1]     the TTL in ms
-- ARGV[2]     '1' with fencing, else ''
-- ARGV[3]     the fleet's MaxTTL as the client knows it, or '' without the guard
-- ARGV[4]     the number of nodes
-- ARGV[5]     the eviction state; see evictions.lua
-- ARGV[6]     the proposed token
-- ARGV[7]     the standing and the number of slots, as for acquire.lua
-- ARGV[8…7+n] the value for each key
-- ARGV[8+n…]  the numbers of the keys' counters, each only once
-- Result      one token for all keys (0 without fencing) if every key holds its value now. That
--               includes keys that held it before, because clients repeat a request after a lost
--               reply;
--             {PTTL, value, i} of the holder of KEYS[i], or {-2, '', i} if that key is left to a
--               waiter. For guessed slots, the result of list-free-slots.lua follows;
--             an error of Redis; or the abstention that guard returns

local fencing = ARGV[2] ~= ''
local n = #KEYS
if fencing or ARGV[3] ~= '' then
  n = n - 2
end
local abstention, floor, max_ttl = guard(KEYS[n + 1], ARGV[3], ARGV[4], ARGV[5])
if abstention then
  return abstention
end
local standing, slots = string.match(ARGV[7], '^(%a*)(%d*)$')

local function refuse(left, holder, i)
  local refusal = {left, holder, i}
  return slots == '' and refusal or queue_functions().add_listing(refusal, KEYS[i], slots)
end

local free = {}
-- Usually none of the keys exists, and one command shows that.
local any_exists = redis.call('EXISTS', unpack(KEYS, 1, n)) > 0
for i = 1, n do
  local holder = any_exists and redis.pcall('GET', KEYS[i])
  if type(holder) == 'table' then
    -- A table is an error, which means that the key has another type.
    return redis.error_reply(holder.err .. ' (' .. KEYS[i] .. ')')
  end
  if holder and holder ~= ARGV[7 + i] then
    return refuse(redis.call('PTTL', KEYS[i]), cut_value(holder), i)
  end
  free[i] = not holder
end
if not any_exists and may_yield_to_waiters(standing, n) then
  for i = 1, n do
    if queue_functions().is_left_to_waiter(KEYS[i], standing) then
      return refuse(-2, '', i)
    end
  end
end
for i = 1, n do
  if free[i] then
    redis.call('SET', KEYS[i], ARGV[7 + i], 'PX', ARGV[1])
  end
  if tonumber(ARGV[1]) > max_ttl then
    long_lock_functions().grant_long_lock(KEYS[i], ARGV[7 + i], ARGV[1], ARGV[5])
  end
end
if not fencing then
  return 0
end

-- raise_all_counters raises the counters of all keys to token. It returns true if all of them were
-- lower.
local function raise_all_counters(token)
  local scores, text = {}, string.format('%.0f', token)
  for i = 8 + n, #ARGV do
    scores[#scores + 1] = text
    scores[#scores + 1] = ARGV[i]
  end
  return redis.call('ZADD', KEYS[n + 2], 'GT', 'CH', unpack(scores)) == #scores / 2
end
local token = math.min(tonumber(ARGV[6]), token_cap())
if token > floor and raise_all_counters(token) then
  return token
end
token = math.max(token, floor + 1)
for i = 8 + n, #ARGV do
  token = math.max(token, (redis.call('ZSCORE', KEYS[n + 2], ARGV[i]) or 0) + 1)
end
raise_all_counters(token)
return token
