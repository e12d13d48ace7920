-- Included in the scripts that use the queue of a key. (R13, R14)
-- queue    a sorted set with two members for each waiter:
--          "TTL|value" has the ticket as its score. TTL is in ms. The value is what
--          the key would get, and begins with the name of the waiter's Locker;
--          "!TTL|value" has the time until which the waiter stays in the queue, unless
--          it enters again. That is in ms, with a minus sign.
-- A Locker with waiters listens on a channel of its name.
-- first_of returns the first waiter, or nil: also if the user may not read the queue.
local function first_of(queue)
  return redis.pcall('ZRANGEBYSCORE', queue, 0, '+inf', 'LIMIT', 0, 1)[1]
end

-- waiters goes through a queue, from a ticket on, in pages that grow: mostly the first waiter will do.
local function waiters(queue, from)
  local page, at, i = {}, 0, 0
  return function()
    if i == #page then
      at, i = at + i, 0
      page = redis.pcall('ZRANGEBYSCORE', queue, from or 0, '+inf', 'LIMIT', at, math.max(8, 8 * #page))
    end
    i = i + 1
    return page[i]
  end
end

-- stand puts a waiter into the queue, or keeps it there. It returns true if the waiter is
-- the first.
local function stand(queue, me, ticket, now, live)
  local fresh = redis.call('ZADD', queue, ticket, me, string.format('%.0f', -now / 1000 - live), '!' .. me)
  redis.call('PEXPIRE', queue, 5000) -- longer than any waiter stays
  local first = first_of(queue) == me
  if not first and fresh == 0 then -- those before it may have died: remove them
    for _, dead in ipairs(redis.call('ZRANGEBYSCORE', queue, string.format('%.0f', -now / 1000), '(0', 'LIMIT', 0, 256)) do
      redis.call('ZREM', queue, dead, string.sub(dead, 2))
    end
    first = first_of(queue) == me
  end
  return first
end

-- room returns how many slots of a semaphore a waiter can use. Clients write it at the
-- end of the value; older ones do not.
local function room(waiter)
  return tonumber(string.match(waiter, '^%d+|[%w_-]+#(%d+)$') or 100)
end

-- tell sends a message to the Locker of a value. It returns false if nobody listens there.
-- A message has six parts: the time in µs, kind, key, value, token, and a waiter. Each
-- part has its length before it.
local function tell(now, value, ...)
  local parts = {string.format('%.0f', now), ...}
  for i, part in ipairs(parts) do
    parts[i] = #part .. ':' .. part
  end
  local heard = redis.pcall('PUBLISH', 'redlock:' .. string.sub(value, 1, 11), table.concat(parts))
  return type(heard) == 'number' and heard > 0
end

-- next_writer returns the first waiter if it is a writer, else ''. A key is handed over
-- only to a writer. Readers are told that it is free, all at once.
local function next_writer(queue)
  local first = first_of(queue)
  return first and not shared(string.match(first, '|(.*)$')) and first or ''
end

-- wake_in tells the first waiter that the key is free: the first writer, or all readers that
-- wait before it. It removes waiters that do not listen, and skips those that cannot use
-- this slot.
local function wake_in(queue, key, slot)
  local told, gone = 0, {} -- readers, and waiters to remove
  for next in waiters(queue) do
    local value = string.match(next, '^%d+|(.*)$')
    if not value or told > 0 and not shared(value) or told + #gone == 256 then
      break
    elseif room(next) > slot then
      if not tell(micros(), value, 'free', key, value, '0', next) then
        gone[#gone + 1] = next
      elseif shared(value) then
        told = told + 1
      else
        break
      end
    end
  end
  for _, next in ipairs(gone) do
    redis.call('ZREM', queue, next, '!' .. next)
  end
end

local function wake(key)
  local queue, slots, slot = queue_of(key)
  wake_in(queue, key, 0)
  if slots then
    wake_in(slots, key, tonumber(slot))
  end
end

-- barred returns true if a writer waits before this reader, and is alive. For a reader that
-- is not in the queue (me is nil), that is a writer at the front.
-- Thousands of readers must not each go through all before them. So who has gone far notes up
-- to which ticket there was no writer, and the others go on from there. The note is made anew
-- after 250 ms, since a writer may enter late with an early ticket.
local function barred(queue, me, ticket)
  local note, passed, last, bars = 'redlock:queue:!' .. queue, 0, nil, false
  local from = me and redis.call('GET', note)
  if from and tonumber(ticket) < tonumber(from) then
    return false
  end
  for next in waiters(queue, from) do
    passed, last = passed + 1, next
    if next == me or not me and passed > 32 then -- so many have died: a writer behind them removes them
      break
    end
    local writes = not shared(string.match(next, '|(.*)$'))
    if (writes or not me) and -(redis.call('ZSCORE', queue, '!' .. next) or 0) > micros() / 1000 then
      bars = writes
      break
    end
  end
  if me and passed > 32 then
    redis.call('SET', note, redis.call('ZSCORE', queue, last), 'PX', from and math.max(1, redis.call('PTTL', note)) or 250)
  end
  return bars
end

-- share lets a reader join the readers of a key, unless a writer has the key or waits for
-- it. It returns the value that is in the way, or nil; whether there were other readers;
-- and whether any reader may join now.
local function share(key, value, ttl)
  local holder = redis.pcall('GET', key)
  local others = holder == marker
  local open = (not holder or others) and not barred((queue_of(key)))
  if open or others and left_of(key, value, holder) then
    join(key, value, ttl, holder)
    holder = nil
  end
  return holder, others, open
end

-- part removes readers. When the last one goes, the key is free. It returns for each value
-- 1 if it had a share, else 0.
local function part(key, values, holder)
  local replies, readers, any = {}, readers_of(key), false
  -- Usually no reader has expired. Who is still in the set then has a share.
  local dead = holder == marker and redis.call('ZRANGEBYSCORE', readers, 0, string.format('%.0f', millis()), 'LIMIT', 0, 1)[1]
  for i, value in ipairs(values) do
    local has = holder == marker and (not dead or left_of(key, value, holder))
    replies[i] = has and redis.call('ZREM', readers, value) > 0 and 1 or 0
    any = any or replies[i] == 1
  end
  if any and not mark(key) then
    wake(key)
  end
  return replies
end

-- swap replaces a reader by another, for ttl ms. It returns nil if there is none.
local function swap(key, value, other, ttl)
  local left = left_of(key, value)
  if left then
    join(key, other, ttl, marker)
    redis.call('ZREM', readers_of(key), value)
    mark(key)
  end
  return left
end
