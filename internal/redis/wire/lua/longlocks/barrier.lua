-- This file handles competing values in the key of a long lock (R19).
--
-- A copy may find another value in the key, and cannot know which of the two is held. The key then gets
-- a barrier: a marker that refuses everybody. The competing values go into the key's set of readers,
-- each with its own expiry, and the barrier lasts as long as the last of them.

-- Each namespace has its own barrier, for the same reason as it has its own readers' marker.
local barrier = '${barrier_marker}'
if untagged_namespace ~= '' then
  barrier = barrier .. ':' .. untagged_namespace
end

-- holds_set returns true if the content of a key stands for the values in its set of readers.
local function holds_set(holder)
  return holder == readers_marker or holder == barrier
end

-- lift_barrier gives a key back to the values in its barrier if they no longer compete: only one is left,
-- or only readers. It returns what the key holds afterwards.
local function lift_barrier(key, holder)
  if holder ~= barrier then
    return holder
  end
  local values = redis.call('ZRANGEBYSCORE', readers_key(key), string.format('(%.0f', now_millis()), '+inf')
  local only_readers = true
  for _, value in ipairs(values) do
    only_readers = only_readers and is_reader(value)
  end
  if #values == 0 or (#values > 1 and not only_readers) then
    return barrier
  end
  allow_writes_when_full(key)
  holder = only_readers and readers_marker or values[1]
  redis.call('SET', key, holder, 'PX', string.format('%.0f', math.max(1, redis.call('PTTL', key))))
  if not only_readers then
    redis.call('DEL', readers_key(key))
  end
  return holder
end
