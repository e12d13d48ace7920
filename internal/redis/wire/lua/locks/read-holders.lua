-- The fast paths that compare many keys with their values include this file.

-- read_holders returns what each of the first n keys holds, and something other than a string for a key
-- that is missing or has another type.
--
-- MGET needs a right that the library does not ask for, and the server would log each refusal. So it is
-- used only if the server says beforehand that the user has it, which pays from a few keys on.
local function read_holders(n)
  if n > 2 and rawget(redis, 'acl_check_cmd') then
    local mget_exists, is_allowed = pcall(redis.acl_check_cmd, 'MGET', KEYS[1])
    local holders = mget_exists and is_allowed and redis.pcall('MGET', unpack(KEYS, 1, n))
    if holders and not holders.err then
      return holders
    end
  end
  local holders = {}
  for i = 1, n do
    holders[i] = redis.pcall('GET', KEYS[i])
  end
  return holders
end
