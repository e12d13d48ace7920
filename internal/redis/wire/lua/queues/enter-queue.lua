-- This script adds a waiter to the queue of a lock, or refreshes its entry, and returns the state of
-- the lock (R13, R14).
--
-- KEYS[1]     the key of the lock
-- KEYS[2]     the queue
-- ARGV[1]     the queue entry of the waiter, "TTL|value"
-- ARGV[2]     the waiter's ticket, or '0' only to read
-- ARGV[3]     the lifetime of the entry in ms
-- Result      {PTTL, value, now, first}: the holder's PTTL and value; the time in µs; and 1 if the
--               waiter is first in the queue, else 0. A reader counts as first if no writer has the
--               key or waits before it. The key is then reported as free, even if other readers share
--               it

local key = KEYS[1]
local queue = KEYS[2]
local own_entry = ARGV[1]
local ticket = ARGV[2]
local value = value_of(own_entry)
local for_reader = is_reader(value)
local holder = redis.call('GET', key)
if holder ~= value then
  holder = cut_value(holder)
end
local left = holder and redis.call('PTTL', key) or -2

-- is_first returns true if nobody waits before this waiter. A reader does not count other readers.
local function is_first()
  for entry in entries(queue) do
    if entry == own_entry then
      return true
    elseif not for_reader or not is_reader(value_of(entry)) then
      return false
    end
  end
end

local first = false
if holder == value or for_reader and reader_time_left(key, value, holder) then
  holder = value
elseif ticket ~= '0' then
  purge_lapsed(queue)
  put_entry(queue, own_entry, ticket, ARGV[3])
  local writer_holds = holder and holder ~= readers_marker
  first = not (for_reader and writer_holds) and is_first()
  if first and for_reader then
    left, holder = -2, false
  elseif first and writer_holds then
    publish(holder, 'waits', key, holder, '0', own_entry)
  end
end
return {left, holder or '', string.format('%.0f', now_micros()), first and 1 or 0}
