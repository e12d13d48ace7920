-- This file has the fast path of extend.lua, for many writers that need nothing but a later expiry.

-- read_holders returns what each of the first n keys holds. MGET needs a right that the library does not
-- ask for, so it is used only if the server says beforehand that the user has it. A refusal would be logged.
local function read_holders(n, is_redis_7)
  local answered, may_use_mget = false, false
  if is_redis_7 then
    answered, may_use_mget = pcall(redis.acl_check_cmd, 'MGET', KEYS[1])
  end
  local holders = answered and may_use_mget and redis.pcall('MGET', unpack(KEYS, 1, n))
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
-- value and would expire sooner. The value for KEYS[i] is ARGV[offset + i]. It returns a list with 1 for
-- each key that it has changed, and false for the others.
local function prolong_writers(n, offset, ttl)
  -- PEXPIRE has had the option GT for as long as scripts have had this function.
  local is_redis_7 = rawget(redis, 'acl_check_cmd') ~= nil
  local call = redis.call
  local keys = KEYS
  local argv = ARGV
  local ttl_number = tonumber(ttl)
  -- Each holder is replaced by the result for its key, which saves a second list.
  local list = read_holders(n, is_redis_7)
  for i = 1, n do
    local changed = 0
    if list[i] == argv[offset + i] then
      if is_redis_7 then
        changed = call('PEXPIRE', keys[i], ttl, 'GT')
      elseif call('PTTL', keys[i]) < ttl_number then
        changed = call('PEXPIRE', keys[i], ttl)
      end
    end
    list[i] = changed == 1 and 1
  end
  return list
end
