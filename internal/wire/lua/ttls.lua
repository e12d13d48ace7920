-- Included in the scripts that must know how long the locks on this node may be. (R9)
-- redlock:ttls, a sorted set: TTLs in ms that the epoch may not cover, since MaxTTL was
-- lowered. The score is until when there may be a lock of that TTL, in ms.
local function now_ms()
  local time = redis.call('TIME')
  return time[1] * 1000 + math.floor(time[2] / 1000)
end

-- longest returns the longest TTL that a lock here may have.
local function longest(max_ttl)
  max_ttl = tonumber(max_ttl)
  if redis.call('PTTL', '${ttls_key}') == -2 then -- as usual
    return max_ttl
  end
  for _, ttl in ipairs(redis.call('ZRANGEBYSCORE', '${ttls_key}', string.format('%.0f', now_ms()), '+inf')) do
    max_ttl = math.max(max_ttl, ttl + 0)
  end
  return max_ttl
end

-- set_ttls_expiry lets the key expire with its last member. Older clients rely on that: they give
-- a key without an expiry the TTL of their own lock, which may be shorter. Under an eviction
-- policy, which older clients refuse, the key gets no expiry, so that it cannot be evicted.
-- eviction is explained in evictions.lua.
local function set_ttls_expiry(eviction)
  local left = redis.call('PTTL', '${ttls_key}')
  if left == -2 then
    return
  end
  local members = redis.call('ZRANGEBYSCORE', '${ttls_key}', '-inf', '+inf', 'WITHSCORES')
  if eviction == '' then
    local last_left = math.max(0, members[#members] - now_ms())
    redis.call('PEXPIRE', '${ttls_key}', string.format('%.0f', last_left + 1)) -- A member counts in its last ms too.
  elseif left >= 0 then
    redis.call('DEL', '${ttls_key}') -- PERSIST would need another right.
    for i = 1, #members, 2 do
      redis.call('ZADD', '${ttls_key}', members[i + 1], members[i])
    end
  end
end

-- in_use records that a lock of this TTL may begin now.
local function in_use(ttl, eviction)
  local now = now_ms()
  for _, over in ipairs(redis.call('ZRANGEBYSCORE', '${ttls_key}', '-inf', string.format('%.0f', now - 1))) do
    redis.call('ZREM', '${ttls_key}', over)
  end
  redis.call('ZADD', '${ttls_key}', 'GT', string.format('%.0f', now + ttl), ttl)
  set_ttls_expiry(eviction)
end

