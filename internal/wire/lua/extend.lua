-- Make keys live longer, if they hold their values. A TTL is never shortened. A missing
-- value is set again only if the caller asks for it and the node may vote.
-- KEYS[1…n]  the locks' keys, then, with guard or fencing:
-- KEYS[n+1]  epoch              KEYS[n+2]  counters
-- ARGV[1]  TTL in ms from now   ARGV[2]  '1' with fencing, else ''
-- ARGV[3]  the guess for guard, or '' without it      ARGV[4]  N
-- ARGV[5]  the lag, see doubled ARGV[6]  eviction, see evictions.lua
-- ARGV[7…] for each lock: the holder's value, the name's counter, the lock's
--          token, and '1' to set a missing value again
-- Reply    for each lock one of:
--          1 if the key holds our value; 2 if it was missing and was set again;
--          {PTTL, value} of the holder; {-2, '', 1 if the node was emptied, else 0} if
--          there is no holder; an error of Redis; or the reply of doubled or guard
local ttl, fencing, epoch, counters = ARGV[1], ARGV[2] ~= '', KEYS[#KEYS - 1], KEYS[#KEYS]
local scores = {} -- the least that each counter must be
local max_ttl, floor = ttl, 0
if ARGV[3] ~= '' then
  max_ttl, floor = string.match(redis.call('GET', epoch) or '', '^%x+|(%d+)|.*|(%d*)$')
end
max_ttl = max_ttl or ARGV[3]
local behind = not floor or floor == '' -- the node has not caught up yet
-- A lock from before MaxTTL was lowered keeps its TTL, and restarts last as long meanwhile. (R9)
local uncovered = not floor or tonumber(ttl) > tonumber(max_ttl)
local long = uncovered and tonumber(ttl) > longest(max_ttl) and {'long', max_ttl}

local function extend(key, value, counter, token, repair)
  local holder = redis.pcall('GET', key)
  if type(holder) == 'table' then -- a key of another type: the error must not undo the earlier replies
    return holder
  end
  local reads = shared(value)
  local left = holder == value and redis.call('PTTL', key) or reads and left_of(key, value, holder)
  local no = left and (long or doubled(epoch, ARGV[5], left))
  if no then
    return no
  end
  if not left then
    if holder and not (reads and holder == marker) then
      return {redis.call('PTTL', key), holder}
    elseif repair ~= '1' then
      return {-2, '', behind and 1 or 0}
    elseif ARGV[3] == '' then
      return redis.error_reply('ERR a repair needs the restart guard')
    end
    no = guard(epoch, ARGV[3], ARGV[4], ttl, ARGV[6])
    if no then
      return no
    end
  end
  if uncovered then
    in_use(ttl, ARGV[6])
    uncovered = false -- once is enough for a batch
  end
  if reads then
    join(key, value, ttl, holder)
  elseif not left then
    redis.call('SET', key, value, 'PX', ttl)
  elseif left < tonumber(ttl) then
    redis.call('PEXPIRE', key, ttl)
  end
  if fencing and reads and not holder then -- the first reader here: writers may have come since it got its token
    raise(counters, counter, token, 0, tonumber(token))
  elseif fencing then
    scores[#scores + 1], scores[#scores + 2] = token, counter
  end
  return left and 1 or 2
end

if fencing or ARGV[3] ~= '' or shared(ARGV[7]) then -- others only need PEXPIRE
  though_full(KEYS[1])
end
local replies = {}
for i = 7, #ARGV, 4 do
  local n = #replies + 1
  replies[n] = extend(KEYS[n], ARGV[i], ARGV[i + 1], ARGV[i + 2], ARGV[i + 3])
end
if #scores > 0 then
  redis.call('ZADD', counters, 'GT', unpack(scores))
end
return replies
