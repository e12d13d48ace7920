-- This script asks each other Locker that waits for a key to release a value (R13).
--
-- KEYS[1]     the key of the lock or slot
-- ARGV[1]     the value, which its own Locker has given up
-- Result      1 if any Locker was told, else 0

local key = KEYS[1]
local value = ARGV[1]
local lock_queue, slots_queue = queue_key(key)
local queue = slots_queue or lock_queue
local is_informed = {[locker_of(value)] = true}
local result = 0
purge_lapsed(queue)
for entry in entries(queue) do
  local waiter = value_of(entry)
  if not is_informed[locker_of(waiter)] and publish(waiter, 'relay', key, value, '0', '') then
    result = 1
  end
  is_informed[locker_of(waiter)] = true
end
return result
