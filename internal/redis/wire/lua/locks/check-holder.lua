-- This script tells whether a value holds a lock, alone or as one of its readers (R14).
--
-- KEYS[1]     the key of the lock
-- ARGV[1]     the value
-- Result      ARGV[1] if it holds the lock, and otherwise the value of the key, or ''

local key, value = KEYS[1], ARGV[1]
local holder = redis.call('GET', key)
if holder == value or is_reader(value) and reader_time_left(key, value, holder) then
  return value
end
return cut_value(holder) or ''
