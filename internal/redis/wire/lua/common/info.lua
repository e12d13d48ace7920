-- This file reads INFO. Under the witness guard, witness.lua replaces it.

local replication_info

-- read_info returns the text of one section of INFO. It reads the section on replication only once,
-- because that is slow, and the role and the identity cannot change while a script runs.
local function read_info(section)
  if section ~= 'replication' then
    return redis.call('INFO', section)
  end
  replication_info = replication_info or redis.call('INFO', section)
  return replication_info
end
