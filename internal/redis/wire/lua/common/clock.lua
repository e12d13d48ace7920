-- This file reads the node's clock, for comparisons with the times in the epoch and in other records.

-- read_clock_ms returns the node's time in whole ms.
local function read_clock_ms()
  local time = redis.call('TIME')
  return time[1] * 1000 + math.floor(time[2] / 1000)
end
