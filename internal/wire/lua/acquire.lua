-- Acquire each key for its value, if the key is free. A reader also gets a key that
-- other readers share, unless a writer waits for it. (R15) One script takes a whole
-- batch, so the guard is checked once, and in the same step as every grant. (R9)
-- KEYS[1…n]  the locks' keys, then, with guard or fencing:
-- KEYS[n+1]  epoch              KEYS[n+2]  counters
-- ARGV[1]  TTL in ms            ARGV[2]  '1' with fencing, else ''
-- ARGV[3]  the guess for guard, or '' without it      ARGV[4]  N
-- ARGV[5]  eviction, see evictions.lua                ARGV[6]  see Standing in node.go
-- ARGV[7…] for each lock: the holder's value, the name's counter, and the
--          proposal in µs
-- Reply    for each lock one of:
--          the token (0 without fencing) if the key holds our value now. That is
--          also so if it did before: a lost reply makes clients repeat the request;
--          {PTTL, value} of the holder, or {-2, ''} if the key is left to a waiter; an error of Redis; or the reply of guard

-- raise_all does what raise does, for all granted keys. It needs one call if every
-- counter is below its proposal.
local function raise_all(counters, granted, replies, floor, cap)
  local pairs, fits = {}, #granted > 1
  for _, i in ipairs(granted) do
    local p = tonumber(ARGV[3 * i + 6])
    replies[i], fits = p, fits and p > floor and p <= cap
    pairs[#pairs + 1], pairs[#pairs + 2] = ARGV[3 * i + 6], ARGV[3 * i + 5]
  end
  local raised = fits and redis.call('ZADD', counters, 'GT', 'CH', unpack(pairs)) or 0
  if raised == #granted then
    return
  end
  local own, n = {}, 0 -- keys whose counter is at its proposal. If they are as many as were raised, they are the raised ones
  for _, i in ipairs(raised > 0 and granted or {}) do
    own[i] = tonumber(redis.call('ZSCORE', counters, ARGV[3 * i + 5])) == replies[i]
    n = n + (own[i] and 1 or 0)
  end
  for _, i in ipairs(granted) do
    if not own[i] or n ~= raised then
      replies[i] = raise(counters, ARGV[3 * i + 5], ARGV[3 * i + 6], floor, cap)
    end
  end
end

local fencing = ARGV[2] ~= ''
local n = (#ARGV - 6) / 3
local standing = ARGV[6]
local contested = yields(standing, n)
local replies = {}
local no, floor = guard(KEYS[n + 1], ARGV[3], ARGV[4], ARGV[1], ARGV[5])
local highest = fencing and not no and cap()
local granted = {} -- keys granted to writers: their tokens are made together
-- By key: the first reader that got it while any reader may join, and those that follow it
-- in. One ZADD adds these in the end.
local leads, behind = {}, {}
for i = 1, n do
  local key, value, holder, reads, others, open = KEYS[i], ARGV[3 * i + 4], nil, false, false, false
  if no then
    holder = no
  elseif string.sub(value, 12, 12) == '~' then
    reads = true
    if leads[key] then
      table.insert(behind[key], value)
    else
      holder, others, open = queue_functions().share(key, value, ARGV[1], standing)
    end
  elseif contested and queue_functions().promised(key, standing) then
    holder = false
  elseif not redis.call('SET', key, value, 'NX', 'PX', ARGV[1]) then
    holder = redis.pcall('GET', key) -- pcall: a key of another type causes an error, which must not undo the earlier grants
  end
  if type(holder) == 'table' then
    replies[i] = holder
  elseif holder ~= nil and holder ~= value then
    replies[i] = {redis.call('PTTL', key), holder or ''}
  elseif leads[key] then
    replies[i] = replies[leads[key]]
  elseif not fencing then
    replies[i] = 0
  elseif reads then
    replies[i] = (others and keep or raise)(KEYS[n + 2], ARGV[3 * i + 5], ARGV[3 * i + 6], floor, highest)
  else
    granted[#granted + 1] = i
  end
  if open and type(replies[i]) == 'number' then
    leads[key], behind[key] = i, {}
  end
end
for key, values in pairs(behind) do
  if #values > 0 then
    queue_functions().follow(key, values, ARGV[1])
  end
end
if #granted > 0 then
  raise_all(KEYS[n + 2], granted, replies, floor, highest)
end
return replies
