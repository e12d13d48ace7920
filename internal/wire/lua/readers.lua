-- Included in the scripts that deal with shared locks. (R15)
-- readers  a sorted set of the readers that share a key: the value of each, with the time
--          at which it expires, in ms. The value of a reader has a "~" after the name of
--          its Locker.
-- While there are readers, the key itself holds a marker. So clients that know nothing of
-- readers find it taken. The marker lives as long as the last reader. If it has expired
-- and is set again, readers from before do not count any more.
local marker = '${readers_marker}'

local function shared(value)
  return string.sub(value, 12, 12) == '~'
end

local function readers_of(key)
  if string.find(key, '{[^}]+}') then
    return '${readers_prefix}:' .. key -- the queue of its own hash slot, not that of another key
  end
  return '${readers_prefix}{' .. key .. '}'
end

-- though_full lets the next writes succeed on a node that is at its maxmemory. It is for
-- locks that are held; such a node grants no new ones. Redis refuses a command that may need
-- memory only as the first write of a script. This one needs none, and there is no such key.
-- pcall: some users have no right to keys of ours.
local function though_full(key)
  redis.pcall('DEL', '${readers_prefix}!' .. readers_of(key))
end

-- micros returns the time in µs. All calls in one script return the same.
local began
local function micros()
  if not began then
    local time = redis.call('TIME')
    began = time[1] * 1000000 + time[2]
  end
  return began
end

local function millis()
  return math.floor(micros() / 1000)
end

-- holder_of returns the value of the key. Callers that know it already give it.
local function holder_of(key, known)
  if known == nil then
    return redis.call('GET', key)
  end
  return known
end

-- left_of returns how long a reader still has, in ms, or nil if the value is no reader.
local function left_of(key, value, holder)
  local ends = holder_of(key, holder) == marker and redis.call('ZSCORE', readers_of(key), value)
  local left = ends and ends - millis() or 0
  return left > 0 and left or nil
end

-- mark makes the key live as long as its last reader, after one has left. It returns false
-- if there is none.
local function mark(key)
  local readers = readers_of(key)
  local last = redis.call('ZREVRANGE', readers, 0, 0, 'WITHSCORES')[2]
  local left = last and last - millis() or 0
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

-- join adds a reader, or makes it live for at least ttl from now on. The key must be free
-- or shared by readers.
local function join(key, value, ttl, holder)
  local readers, last = readers_of(key), holder_of(key, holder) == marker and redis.call('PTTL', key)
  if not last then
    redis.call('DEL', readers)
    redis.call('SET', key, marker, 'PX', ttl)
  elseif micros() % 8 == 0 then -- one call in eight removes up to 16 expired readers
    for _, dead in ipairs(redis.call('ZRANGEBYSCORE', readers, 0, string.format('%.0f', millis()), 'LIMIT', 0, 16)) do
      redis.call('ZREM', readers, dead)
    end
  end
  redis.call('ZADD', readers, 'GT', string.format('%.0f', millis() + ttl), value)
  if not last or last < tonumber(ttl) then
    redis.call('PEXPIRE', key, ttl)
    redis.call('PEXPIRE', readers, ttl)
  end
end

-- follow adds readers after one that has just joined with the same ttl.
local function follow(key, values, ttl)
  local ends, pairs = string.format('%.0f', millis() + ttl), {}
  for i, value in ipairs(values) do
    pairs[2 * i - 1], pairs[2 * i] = ends, value
  end
  redis.call('ZADD', readers_of(key), 'GT', unpack(pairs))
end

-- holds returns true if the value has the key, alone or with other readers.
local function holds(key, value)
  if shared(value) then
    return left_of(key, value) ~= nil
  end
  return redis.call('GET', key) == value
end
