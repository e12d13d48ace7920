-- Enter the queue of a key, or stay in it, and return the state of the key. (R13, R14)
-- KEYS[1]  the lock's key   KEYS[2]  queue
-- ARGV[1]  "TTL|value" of the waiter   ARGV[2]  its ticket, or '0' only to look
-- ARGV[3]  how long the waiter stays in the queue unless it enters again, in ms
-- Reply    {PTTL, value, now, first}: the holder's PTTL and value, as for a refused
--          acquire; the time in µs; and 1 if the waiter is the first in the queue, else 0.
--          A reader is the first if no writer has the key or waits before it. The key is
--          then reported as free, even if other readers share it
local key, queue, me, ticket = KEYS[1], KEYS[2], ARGV[1], ARGV[2]
local value = value_of(me)
local reads = shared(value)
local holder = redis.call('GET', key)
local left = holder and redis.call('PTTL', key) or -2

-- leads returns true if nobody waits before this waiter. A reader does not count other readers.
local function leads()
  for place in places(queue) do
    if place == me then
      return true
    elseif not reads or not shared(value_of(place)) then
      return false
    end
  end
end

local first = false
if holder == value or reads and left_of(key, value, holder) then
  holder = value
elseif ticket ~= '0' then
  purge(queue)
  stand(queue, me, ticket, ARGV[3])
  local writer_holds = holder and holder ~= marker
  first = not (reads and writer_holds) and leads()
  if first and reads then
    left, holder = -2, false
  elseif first and writer_holds then
    tell(holder, 'waits', key, holder, '0', me)
  end
end
return {left, holder or '', string.format('%.0f', micros()), first and 1 or 0}
