-- This file has the fast path of extend.lua, for many writers that need nothing but a later expiry.

-- prolong_writers moves the expiry of each of the first n keys to ttl ms from now, if the key holds its
-- value and would expire sooner. The value for KEYS[i] is ARGV[offset + i]. It returns a table with 1 at the
-- index of each key that it has changed.
local function prolong_writers(n, offset, ttl)
  -- acl_check_cmd and the option GT of PEXPIRE both came with Redis 7.0.
  local is_redis_7 = rawget(redis, 'acl_check_cmd') ~= nil
  local call = redis.call
  local keys = KEYS
  local argv = ARGV
  local ttl_number = tonumber(ttl)
  local holders = read_holders(n)
  local results = {}
  for i = 1, n do
    local changed = 0
    if holders[i] == argv[offset + i] then
      if is_redis_7 then
        changed = call('PEXPIRE', keys[i], ttl, 'GT')
      elseif call('PTTL', keys[i]) < ttl_number then
        changed = call('PEXPIRE', keys[i], ttl)
      end
    end
    if changed == 1 then
      results[i] = 1
    end
  end
  return results
end
