-- Leave the queue of a key, and release the key if it was handed over to this waiter. The
-- holder of a lock keeps it: this request may come late, when the node has extended it.
-- If the key is held, its holder is told who waits next. If it is free, a writer at
-- the front is told, since the one that leaves may be the only one that knew. Readers are
-- told when a writer leaves, and not by each of their own crowd.
-- KEYS[1]  the lock's key   KEYS[2]  queue
-- ARGV[1]  "TTL|value" of the waiter   ARGV[2]  '1' if it holds the lock, else ''
-- Reply    1 if it was in the queue, else 0
local key, queue, me = KEYS[1], KEYS[2], ARGV[1]
local value = value_of(me)
local was = remove(queue, me)
local holder = redis.pcall('GET', key)
if type(holder) == 'table' then -- a key of another type
  return was and 1 or 0
end
if holder == value and ARGV[2] ~= '1' then
  redis.call('DEL', key)
  holder = false
end
purge(queue)
local next = successor(queue, 0)
if not holder and next ~= '' or (not holder or holder == marker) and next == '' and not shared(value) then
  wake(key)
elseif holder and holder ~= marker and next ~= '' then
  tell(holder, 'waits', key, holder, '0', next)
end
return was and 1 or 0
