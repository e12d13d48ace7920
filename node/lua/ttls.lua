-- Included in the scripts that must know how long the locks on this node may be. (R9)
-- redlock:ttls, a sorted set: TTLs in ms that the epoch may not cover, since MaxTTL was
-- lowered. The score is until when there may be a lock of that TTL, in ms. The key has no
-- expiry, since a volatile-* policy could evict it then. Old members go when a new one comes.
local function now_ms()
  local time = redis.call('TIME')
  return time[1] * 1000 + math.floor(time[2] / 1000)
end

-- longest returns the longest TTL that a lock here may have.
local function longest(max_ttl)
  max_ttl = tonumber(max_ttl)
  if redis.call('PTTL', 'redlock:ttls') == -2 then -- as usual
    return max_ttl
  end
  for _, ttl in ipairs(redis.call('ZRANGEBYSCORE', 'redlock:ttls', string.format('%.0f', now_ms()), '+inf')) do
    max_ttl = math.max(max_ttl, ttl + 0)
  end
  return max_ttl
end

-- in_use records that a lock of this TTL may begin now.
local function in_use(ttl)
  local now = now_ms()
  for _, over in ipairs(redis.call('ZRANGEBYSCORE', 'redlock:ttls', '-inf', string.format('%.0f', now - 1))) do
    redis.call('ZREM', 'redlock:ttls', over)
  end
  redis.call('ZADD', 'redlock:ttls', 'GT', string.format('%.0f', now + ttl), ttl)
  local left = redis.call('PTTL', 'redlock:ttls')
  if left >= 0 and left < tonumber(ttl) then -- Older clients set an expiry, which must not come too early.
    redis.call('PEXPIRE', 'redlock:ttls', ttl)
  end
end

