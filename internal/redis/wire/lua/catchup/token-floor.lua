-- This file stores the token floor where a quarantine does not erase it (R10).
--
-- Each quarantine begins with an epoch that has no floor, because all clients take a floor to mean that the node has
-- caught up. But until the next grant, the floor may be the node's only record of earlier tokens. It is therefore also
-- stored as a member of the counters. A catch-up thus includes it when it reads the highest counter.

-- keep_floor stores the floor of an epoch among the counters, if there is one. call is redis.call or redis.pcall.
local function keep_floor(epoch, call)
  if not epoch or not epoch.floor then
    return
  end
  -- Redis before 6.2 lacks the GT option of ZADD.
  local counters = namespace .. '${counters_key}'
  local kept = tonumber(call('ZSCORE', counters, '${floor_member}')) or 0
  if kept < epoch.floor then
    call('ZADD', counters, string.format('%.0f', epoch.floor), '${floor_member}')
  end
end

-- read_kept_floor returns the highest floor that this node's data has had, or 0.
local function read_kept_floor()
  return tonumber(redis.call('ZSCORE', namespace .. '${counters_key}', '${floor_member}') or 0)
end
