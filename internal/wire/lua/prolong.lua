-- This file has the fast path of extend.lua, for many writers that need nothing but a later expiry.

-- read_holders returns what each of the first n keys holds. MGET needs a right that the library does not
-- ask for, so it is used only if the server says beforehand that the user has it. A refusal would be logged.
local function read_holders(n, is_redis_7)
  local may_use_mget = false
  if is_redis_7 then
    local mget_exists, is_allowed = pcall(redis.acl_check_cmd, 'MGET', KEYS[1])
    may_use_mget = mget_exists and is_allowed
  end
  local holders = may_use_mget and redis.pcall('MGET', unpack(KEYS, 1, n))
  if holders and not holders.err then
    return holders
  end
  holders = {}
  for i = 1, n do
    holders[i] = redis.pcall('GET', KEYS[i])
  end
  return holders
end

-- prolong_writers moves the expiry of each of the first n keys to ttl ms from now, if the key holds its
-- value and would expire sooner. The value for KEYS[i] is ARGV[offset + i]. It returns a table with 1 at the
-- index of each key that it has changed.
local function prolong_writers(n, offset, ttl)
  -- This function and the option GT of PEXPIRE both came with Redis 7.0.
  local is_redis_7 = rawget(redis, 'acl_check_cmd') ~= nil
  local call = redis.call
  local keys = KEYS
  local argv = ARGV
  local ttl_number = tonumber(ttl)
  local holders = read_holders(n, is_redis_7)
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
