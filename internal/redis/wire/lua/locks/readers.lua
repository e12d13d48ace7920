-- This file stores the readers of shared locks (R15). It also has the cached clock and allow_writes_when_full, which
-- the scripts for queues need too. queue.lua acquires and releases shared locks, because that involves waiters.
--
-- The readers of a key are in a sorted set, which has the value of each with its expiry in ms as the
-- score. The value of a reader has a "~" after the ID of its Locker.
--
-- While there are readers, the key itself holds a marker, so that clients that know nothing of readers
-- find it taken. The marker lives as long as the last reader. If the marker has expired and is set
-- again, earlier readers no longer count.

-- now_micros returns the time in µs. It reads the clock once per script and keeps that time in
-- cached_micros, so that all steps of the script see the same time.
local cached_micros
local function now_micros()
  if not cached_micros then
    local time = redis.call('TIME')
    cached_micros = time[1] * 1000000 + time[2]
  end
  return cached_micros
end

-- now_millis returns the time of now_micros in ms.
local function now_millis()
  return math.floor(now_micros() / 1000)
end

-- Each namespace has its own marker, because it has its own set of readers. A reader from elsewhere that
-- joined this marker would end it without knowing of the readers here.
local readers_marker = '${readers_marker}'
-- The marker leaves out the hash tag, because all nodes must report the same one.
local untagged_namespace = in_cluster and string.match(namespace, '^[^{]*') or namespace
if untagged_namespace ~= '' then
  readers_marker = readers_marker .. ':' .. untagged_namespace
end

local function is_reader(value)
  return string.sub(value, ${reader_mark_position}, ${reader_mark_position}) == '~'
end

-- readers_key returns the key of the set of a lock's readers, as Readers in package keyspace does.
local function readers_key(key)
  -- One pattern for both braces would take quadratic time on a key with many that only open.
  local opening = string.find(key, '{[^}]')
  if opening and string.find(key, '}', opening, true) then
    -- The key's own tag chooses the hash slot. The second colon keeps "{x}" apart from "x".
    return namespace .. '${readers_prefix}:' .. key
  end
  return namespace .. '${readers_prefix}{' .. key .. '}'
end

-- fail_if_set_is_elsewhere raises an error if the set of a key that holds the marker is on another master,
-- as it may be while a hash slot moves. The error costs the node its vote, and the client tries again.
--
-- On the old master, any command that names the missing set fails. The new one takes the set for empty,
-- and fails only a command that names both keys. So a script calls this function before it reports a
-- reader as missing, or adds a new one. Declaring the set in KEYS would not do: each first reader would
-- then be refused until the move ends.
local function fail_if_set_is_elsewhere(key)
  if type(redis.pcall('EXISTS', key, readers_key(key))) == 'number' then
    return
  end
  -- A user who may not call EXISTS goes without this check.
  if type(redis.pcall('EXISTS', key)) == 'number' then
    redis.call('EXISTS', key, readers_key(key)) -- This raises the error.
  end
end

-- allow_writes_when_full lets the script's next writes succeed on a node that is at its maxmemory. It
-- is for locks that are held already, since such a node grants no new ones. Redis refuses a command
-- that may need memory only as the first write of a script. This DEL of a key that never exists needs
-- none. It uses pcall, because some users have no right to the library's keys.
local function allow_writes_when_full(key)
  redis.pcall('DEL', namespace .. '${readers_prefix}!' .. readers_key(key))
end

-- current_holder returns the value in a key. A caller that has read it already passes it as known.
local function current_holder(key, known)
  if known == nil then
    return redis.call('GET', key)
  end
  return known
end

-- reader_time_left returns how many ms a reader has left, or nil if the value has no share of the key.
local function reader_time_left(key, value, holder)
  if current_holder(key, holder) ~= readers_marker then
    return nil
  end
  local expires_at = redis.call('ZSCORE', readers_key(key), value)
  if not expires_at then
    fail_if_set_is_elsewhere(key)
    return nil
  end
  local left = expires_at - now_millis()
  return left > 0 and left or nil
end

-- expire_with_last_reader makes the key expire with its last reader, after a reader has left. It
-- returns false if no reader remains.
local function expire_with_last_reader(key)
  local readers = readers_key(key)
  local found = redis.pcall('ZREVRANGE', readers, '0', '0', 'WITHSCORES')
  -- The set vanishes with its last member. While its hash slot moves, a command that names a missing key may fail.
  if found.err and not string.find(found.err, 'non local key', 1, true) then
    found = redis.call('ZREVRANGE', readers, '0', '0', 'WITHSCORES') -- This raises the error.
  end
  if not found[2] then
    redis.call('DEL', key)
    return false
  end
  local left = found[2] - now_millis()
  if left <= 0 then
    redis.call('DEL', key, readers)
    return false
  end
  if redis.call('PTTL', key) > left then
    redis.call('PEXPIRE', key, string.format('%.0f', left))
    redis.call('PEXPIRE', readers, string.format('%.0f', left))
  end
  return true
end

-- raise_expiries takes pairs of an expiry and a reader. It adds each reader to the set, or moves its
-- expiry there if that is later.
local function raise_expiries(readers, members)
  if type(redis.pcall('ZADD', readers, 'GT', unpack(members))) == 'number' then
    return
  end
  -- Redis before 6.2 lacks GT. Any other error occurs again below.
  for i = 1, #members, 2 do
    if tonumber(members[i]) > tonumber(redis.call('ZSCORE', readers, members[i + 1]) or 0) then
      redis.call('ZADD', readers, members[i], members[i + 1])
    end
  end
end

-- add_reader adds a reader, or makes it live for at least ttl ms from now on. The key must be free,
-- shared by readers, or held by a writer that the reader is to replace.
local function add_reader(key, value, ttl, holder)
  local readers, last = readers_key(key), current_holder(key, holder) == readers_marker and redis.call('PTTL', key)
  if not last then
    redis.call('DEL', readers)
  elseif now_micros() % 8 == 0 then
    -- One call in eight removes up to 16 expired readers.
    for _, expired in ipairs(redis.call('ZRANGEBYSCORE', readers, '0', string.format('%.0f', now_millis()), 'LIMIT', '0', '16')) do
      redis.call('ZREM', readers, expired)
    end
  end
  raise_expiries(readers, {string.format('%.0f', now_millis() + ttl), value})
  if not last then
    redis.call('PEXPIRE', readers, ttl)
    -- The marker comes last, because it may replace a writer. While a hash slot moves, creating the set may fail.
    redis.call('SET', key, readers_marker, 'PX', ttl)
  elseif last < tonumber(ttl) then
    redis.call('PEXPIRE', key, ttl)
    redis.call('PEXPIRE', readers, ttl)
  end
end

-- add_more_readers adds readers after add_reader has just added another with the same ttl.
local function add_more_readers(key, values, ttl)
  local expires_at, members = string.format('%.0f', now_millis() + ttl), {}
  for i, value in ipairs(values) do
    members[2 * i - 1], members[2 * i] = expires_at, value
  end
  raise_expiries(readers_key(key), members)
end
