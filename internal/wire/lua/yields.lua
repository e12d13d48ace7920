-- Included in the scripts that acquire. (R14)
-- yields returns true if a request of this standing leaves free keys to waiters, and one of the
-- first n keys has a queue. Usually none has, and one call shows that.
local function yields(standing, n)
  if standing ~= 'new' and standing ~= 'try' then
    return false
  end
  local queues = {}
  for i = 1, n do
    local queue, slots_queue = queue_of(KEYS[i])
    queues[#queues + 1] = queue
    queues[#queues + 1] = slots_queue
  end
  local found = redis.pcall('EXISTS', unpack(queues)) -- pcall: the user may not read queues
  return type(found) == 'number' and found > 0
end
