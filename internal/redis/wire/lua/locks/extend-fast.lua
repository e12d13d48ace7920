-- This file has the fast path of extend.lua, for many writers that need nothing but a later expiry.

-- longest_own_ttl returns the longest TTL among the pairs of a value and a TTL that follow ARGV[offset].
local function longest_own_ttl(offset)
  local longest = 0
  for i = offset + 2, #ARGV, 2 do
    local ttl = tonumber(ARGV[i])
    if ttl > longest then
      longest = ttl
    end
  end
  return longest
end

-- prolong_writers moves the expiry of each of the first n keys to its TTL from now, if the key holds its
-- value and would expire sooner. The values follow ARGV[offset]. Without a shared_ttl, each is followed by
-- its own TTL. It returns a table with 1 at the index of each key that it has changed.
local function prolong_writers(n, offset, shared_ttl)
  -- acl_check_cmd and the option GT of PEXPIRE both came with Redis 7.0.
  local is_redis_7 = rawget(redis, 'acl_check_cmd') ~= nil
  local call = redis.call
  local keys = KEYS
  local argv = ARGV
  local step = shared_ttl and 1 or 2
  local position = offset + 1
  local shared_ttl_number = shared_ttl and tonumber(shared_ttl)
  local holders = read_holders(n)
  local results = {}
  for i = 1, n do
    local changed = 0
    if holders[i] == argv[position] then
      local ttl = shared_ttl or argv[position + 1]
      if is_redis_7 then
        changed = call('PEXPIRE', keys[i], ttl, 'GT')
      elseif call('PTTL', keys[i]) < (shared_ttl_number or tonumber(ttl)) then
        changed = call('PEXPIRE', keys[i], ttl)
      end
    end
    if changed == 1 then
      results[i] = 1
    end
    position = position + step
  end
  return results
end
