-- This file is a part of check_vote (R9).

-- check_quarantine returns the abstention of a node that has a valid epoch, but has not caught up.
local function check_quarantine(epoch)
  local now = read_clock_ms()
  local left = epoch.admitted + epoch.quarantine - now
  if now < epoch.admitted then
    -- The clock was set back, perhaps by years, so the quarantine must begin again.
    return {'new'}
  elseif left <= 0 then
    return {'behind'}
  end
  local cause = string.match(redis.call('GET', namespace .. '${evictions_key}') or '', '|(evicted)$')
  return {'quarantine', string.format('%.0f', left), cause}
end

-- is_waiting takes a result of check_vote. It returns true if only the quarantine or the catch-up keeps the
-- node from voting.
local function is_waiting(abstention)
  return abstention ~= nil and (abstention[1] == 'quarantine' or abstention[1] == 'behind')
end
