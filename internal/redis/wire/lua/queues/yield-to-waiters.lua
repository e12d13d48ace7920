-- This file checks whether an acquisition may have to leave a free key to a waiter (R14).

-- may_yield_to_waiters returns true if a request with this standing leaves free keys to waiters, and
-- one of the first n keys has a queue. Usually none has, and one command shows that.
local function may_yield_to_waiters(standing, n)
  if standing == 'turn' or standing == '' then
    return false
  end
  local queues = {}
  for i = 1, n do
    local queue, slots_queue = queue_key(KEYS[i])
    queues[#queues + 1] = queue
    queues[#queues + 1] = slots_queue
  end
  -- The user may lack the right to read queues.
  local found = redis.pcall('EXISTS', unpack(queues))
  return type(found) == 'number' and found > 0
end
