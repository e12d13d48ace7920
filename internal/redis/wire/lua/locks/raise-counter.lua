-- This file issues fencing tokens (R10). It is separate from guard.lua, because handoff-fast.lua needs only this part.

-- raise_counter sets a counter above every value that it ever had, and returns the new value (R10).
-- Redis gets the number as digits, because Lua would write it as 1.8e+15. acquire-fast.lua repeats the
-- usual case, so a new condition belongs there too.
local function raise_counter(counters, member, proposal, floor, max_token)
  local token = tonumber(proposal)
  if token > max_token then
    token, proposal = max_token, string.format('%.0f', max_token)
  end
  if token > floor and redis.call('ZADD', counters, 'GT', 'CH', proposal, member) == 1 then
    return token
  end
  token = math.max(token, floor + 1, (redis.call('ZSCORE', counters, member) or 0) + 1)
  redis.call('ZADD', counters, 'GT', string.format('%.0f', token), member)
  return token
end
